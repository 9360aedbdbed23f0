package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"
)

// seenEvent is an event as a watcher has seen it.
type seenEvent struct {
	ID         string `json:"id"`
	Type       string `json:"type"`
	Repository string `json:"repository"`
	Tag        string `json:"tag"`
	Digest     string `json:"digest"`
}

// Watcher follows the events: each request continues where the one before has ended.
type Watcher struct {
	name    string
	clients []*Client // asked in turn
	mutex   sync.Mutex
	after   string
	seen    []seenEvent
	strange []string
	gone    int // how often it was told to begin again
}

// follow runs watchers until the returned function is called.
func follow(watchers []*Watcher) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, watcher := range watchers {
		running.Add(1)
		go func() { defer running.Done(); watcher.run(ctx) }()
	}
	return func() { cancel(); running.Wait() }
}

func (w *Watcher) run(ctx context.Context) {
	for n := 0; ctx.Err() == nil; n++ {
		if !w.read(ctx, w.clients[n%len(w.clients)]) {
			wait(ctx, 20*time.Millisecond)
		}
	}
}

// read asks for the next events. It returns false if there was no answer, as while there is no leader.
func (w *Watcher) read(ctx context.Context, client *Client) bool {
	got, err := client.call(ctx, http.MethodGet, "/api/v1/events?wait=1&after="+w.after, nil, nil)
	if err != nil || notNow(got.status) {
		return false
	}
	var page struct {
		Events []seenEvent `json:"events"`
		Next   *string     `json:"next"`
		Errors []struct{ Detail struct{ Oldest string } }
	}
	w.mutex.Lock()
	defer w.mutex.Unlock()
	err = json.Unmarshal(got.body, &page)
	if got.status == http.StatusGone && len(page.Errors) == 1 {
		w.gone++
		w.seen, w.after = nil, page.Errors[0].Detail.Oldest
		return true
	}
	if got.status != http.StatusOK || err != nil || page.Next == nil {
		w.strange = append(w.strange, fmt.Sprintf("events after %s at %s: %v", w.after, client.Name, got))
		return false
	}
	w.seen = append(w.seen, page.Events...)
	w.after = *page.Next
	return true
}

// missing says which acknowledged write the watcher has not seen.
func (w *Watcher) missing(acknowledged map[Key]string) error {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	found := map[Key]string{}
	for _, event := range w.seen {
		if event.Type == "tag.set" {
			found[Key{event.Repository, event.Tag}] = event.Digest
		}
	}
	for key, digest := range acknowledged {
		if found[key] != digest {
			return fmt.Errorf("%v was set to %s, and %q was seen", key, digest, found[key])
		}
	}
	return nil
}

// compare says where the events of a watcher differ from the table. Only the table may have later ones: of writes whose
// answer was lost.
func (w *Watcher) compare(table *Watcher) []string {
	seen := map[string]bool{}
	for _, event := range w.seen {
		if seen[event.ID] {
			return []string{fmt.Sprintf("%s: %v was seen twice", w.name, event)}
		}
		seen[event.ID] = true
	}
	for n, event := range w.seen {
		if n >= len(table.seen) || event != table.seen[n] {
			at := slices.Index(table.seen, event)
			return []string{fmt.Sprintf("%s: event %d is %v, which is number %d of the table", w.name, n, event, at)}
		}
	}
	return nil
}

// awaitWrites waits until each watcher has seen the acknowledged writes, and says which one has not.
func awaitWrites(watchers []*Watcher, acknowledged map[Key]string) []string {
	var wrong []string
	for _, watcher := range watchers {
		err := until(caughtUp, watcher.name+" has seen all acknowledged writes", func() error { return watcher.missing(acknowledged) })
		if err != nil {
			wrong = append(wrong, err.Error())
		}
	}
	return wrong
}
