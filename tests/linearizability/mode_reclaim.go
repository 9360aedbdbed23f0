package main

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// Settings of the mode reclaim: the grace period is as short as the registry allows, so that garbage collection is
// always close behind the clients.
const (
	grace            = 2 * time.Second
	undoWindow       = 2 * time.Second
	reclaimTimeout   = 90 * time.Second // how long garbage may take to be deleted after the load
	maxLeftoverShare = 0.01             // of all garbage
	kindLeast        = 10               // requests of each kind; fewer prove nothing
	maxLoadFactor    = 3                // how many times longer the load may take on a slow machine
)

// eagerReclaiming are the settings with which a blob is deleted seconds after its last use.
var eagerReclaiming = []string{
	"reclaim.grace_seconds=2", "reclaim.undo_seconds=2", "reclaim.reader_pause_seconds=1", "reclaim.interval_seconds=1",
	"blobs.inline_limit=0", "cluster.snapshot_entries=500",
}

// runReclaim pushes, mounts, retags, deletes and restores images while blobs are garbage-collected seconds after their last use.
func runReclaim(r *Run) error {
	cluster, err := r.cluster(eagerReclaiming...)
	if err != nil {
		return err
	}
	defer r.down()
	load := newReclaimLoad(cluster.Clients)
	began := time.Now()
	goesOn := func() bool {
		took := time.Since(began)
		return took < r.form.reclaim || (took < maxLoadFactor*r.form.reclaim && len(load.rare()) > 0)
	}
	var workers sync.WaitGroup
	for number := range r.form.workers {
		workers.Add(1)
		go func() {
			defer workers.Done()
			worker := load.worker(number, r.random(uint64(number)+100))
			for goesOn() {
				worker.operate()
			}
			worker.leave()
		}()
	}
	workers.Wait()
	ended := time.Now()
	audited, dangling := load.audit()
	fmt.Fprintf(r.out, "requests: %v\naudit: %d images, %d dangling\n", &load.counts, audited, len(dangling))
	r.result.check("no blob is unknown to a live push", load.unknown)
	r.result.check("what is pushed, mounted or found stays readable", load.broken)
	r.result.check("nothing refers to deleted content", dangling)

	needed := load.needed()
	garbage := len(load.created) - len(needed)
	most := len(needed) + int(float64(garbage)*maxLeftoverShare)
	left := 0
	gone := until(reclaimTimeout, "the garbage is gone", func() error {
		left = countObjects(cluster)
		if left > most {
			return fmt.Errorf("%d objects, %d are needed, %d were garbage", left, len(needed), garbage)
		}
		return nil
	})
	fmt.Fprintf(r.out, "garbage: %d of %d objects; %d are left for %d needed, %v after the load\n",
		garbage, len(load.created), left, len(needed), since(ended))
	reasons := []string{}
	if gone != nil {
		reasons = append(reasons, gone.Error())
	}
	if left < len(needed) {
		reasons = append(reasons, fmt.Sprintf("%d objects for %d that are needed", left, len(needed)))
	}
	r.result.check("at least 99 % of the garbage is gone", reasons)
	if _, dangling := load.audit(); len(dangling) > 0 {
		r.result.check("nothing refers to deleted content, after garbage collection", dangling)
	}
	invalid := load.rare()
	if garbage < 20 {
		invalid = append(invalid, fmt.Sprintf("%d objects were garbage", garbage))
	}
	r.result.valid(invalid)
	return nil
}

// countObjects counts the files of the store.
func countObjects(c *Cluster) int {
	count := 0
	directory := filepath.Join(c.directory, "store")
	if c.single {
		directory = filepath.Join(c.directory, singleProcess, "blobs")
	}
	_ = filepath.WalkDir(directory, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() && isObject(path) {
			count++
		}
		return nil // files that are deleted meanwhile are not counted
	})
	return count
}

// isObject returns whether a file is an object with blobs, and not another file of the store, such as the mark of its
// owner.
func isObject(path string) bool {
	return strings.Contains(path, "/blobs/") && filepath.Base(path) != "OWNER"
}
