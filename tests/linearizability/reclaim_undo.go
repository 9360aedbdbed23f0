package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"
)

// undo restores an image that was deleted after the given time: soon, late, or too late. What comes back must be whole,
// although its blobs are close to being garbage-collected.
func (w *reclaimWorker) undo(image Image, deleted time.Time) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	time.Sleep(time.Duration(w.random.Int64N(int64(undoWindow + time.Second))))
	client := w.client()
	got, err := restore(ctx, client, image)
	if err != nil {
		w.addFailure(&w.broken, "%v", err)
		return
	}
	inTime := time.Since(deleted) < undoWindow
	there, err := client.retry(ctx, http.MethodHead, manifestPath(image.Repository, image.Digest), nil, nil)
	switch {
	case err != nil:
		w.addFailure(&w.broken, "%v", err)
	case there.status == http.StatusOK:
		w.counts.add("undo")
		w.add(image, "")
		w.read(image)
	case inTime:
		w.addFailure(&w.broken, "%s %s could not be restored in time: %v", image.Repository, image.Digest, got)
	default:
		w.counts.add("too late for an undo")
	}
}

// restore reverts the deletion of an image. The answer is empty if the image is no longer listed as deleted.
func restore(ctx context.Context, client *Client, image Image) (answer, error) {
	position, err := deletedAt(ctx, client, image)
	if err != nil || position == 0 {
		return answer{}, err
	}
	header := map[string]string{"Content-Type": "application/json"}
	return client.retry(ctx, http.MethodPost, "/api/v1/undo", header, fmt.Appendf(nil, `{"position":%d}`, position))
}

// deletedAt returns the position of the deletion of an image, or 0 if it cannot be restored any more.
func deletedAt(ctx context.Context, client *Client, image Image) (uint64, error) {
	got, err := client.retry(ctx, http.MethodGet, "/api/v1/deleted?repository="+url.QueryEscape(image.Repository), nil, nil)
	if err != nil || got.status == http.StatusNotFound {
		return 0, err
	}
	var list struct {
		Deleted []struct {
			Digest   string `json:"digest"`
			Position uint64 `json:"position"`
		} `json:"deleted"`
	}
	if got.status != http.StatusOK || json.Unmarshal(got.body, &list) != nil {
		return 0, fmt.Errorf("the deleted images of %s: %v", image.Repository, got)
	}
	for _, found := range list.Deleted {
		if found.Digest == image.Digest {
			return found.Position, nil
		}
	}
	return 0, nil
}
