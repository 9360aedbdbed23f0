package main

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"time"
)

// checkPatience is the checker's timeout for one key; the histories of an epoch are short. Among the thousands of
// keys of the long form, one may have twenty writes of unknown outcome, and take minutes.
var checkPatience = time.Minute

const longCheckPatience = 15 * time.Minute

// Tags is the mode that checks that the history of each tag is linearizable.
type Tags struct {
	run     *Run
	load    *Load
	mutex   sync.Mutex
	verdict Verdict
	stop    context.CancelFunc // ends the whole run, on the first violation
}

func runTags(r *Run) error {
	cluster, err := r.cluster("cluster.snapshot_entries=50")
	if err != nil {
		return err
	}
	defer r.down()
	t := &Tags{run: r, load: newLoad(cluster.Clients, r.form)}
	// The load runs a little longer than the schedule, so that damage by the last fault is seen.
	var ctx context.Context
	ctx, t.stop = context.WithCancel(context.Background())
	defer t.stop()
	var background sync.WaitGroup
	background.Add(2)
	go func() { defer background.Done(); t.load.run(ctx, r.seed) }()
	go func() { defer background.Done(); t.epochs(ctx, cluster) }()
	record, nemeses, err := r.injectFaults(ctx, cluster, r.form.tags, t.load.answered.Load)
	if err != nil {
		return err
	}
	wait(ctx, time.Second)
	t.stop()
	background.Wait()

	fmt.Fprintf(r.out, "operations: %v\n%v", &t.load.counts, record)
	fmt.Fprintf(r.out, "checked: %d operations on %d tags\n", t.verdict.Operations, t.verdict.Keys)
	r.result.violations += len(t.verdict.Violations)
	wrong := cluster.wrongVolumes()
	r.result.violations += len(wrong)
	r.result.check("no node finds a fault in its own volume", wrong)
	r.result.check("the history of each tag is linearizable", t.verdict.Violations)
	r.result.check("every answer is valid", t.load.strange)
	r.result.check("the cluster recovers from each fault", record.failed)
	if r.result.violations > 0 {
		return nil // the run ended early because of what it found
	}
	invalid := record.judge(nemeses, r.form.tags.Firings)
	for _, key := range t.verdict.Undecided {
		invalid = append(invalid, "the checker ran out of time on "+key)
	}
	r.result.valid(invalid)
	return nil
}

// epochs switches to new keys from time to time and checks the histories of the old ones. It ends the run at the first
// violation.
func (t *Tags) epochs(ctx context.Context, cluster *Cluster) {
	var checks sync.WaitGroup
	defer checks.Wait()
	for ctx.Err() == nil {
		wait(ctx, t.run.form.epoch)
		if len(cluster.wrongVolumes()) > 0 {
			t.stop()
		}
		keys := t.load.nextEpoch()
		checks.Add(1)
		go func() {
			defer checks.Done()
			time.Sleep(patience + 500*time.Millisecond) // no operation on the old keys is running any more
			t.load.readOnceMore(keys)
			t.finish(keys)
		}()
	}
}

// finish checks the histories of some keys, which are complete.
func (t *Tags) finish(keys []Key) {
	names := make([]string, len(keys))
	for n, key := range keys {
		names[n] = key.String()
	}
	history := t.load.history.take(names)
	if err := writeHistory(filepath.Join(t.run.results, "history.jsonl"), history); err != nil {
		fmt.Fprintf(t.run.out, "could not write the history: %v\n", err)
	}
	verdict := check(tag, history, checkPatience, t.run.results)
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.verdict.add(verdict)
	if len(verdict.Violations) > 0 {
		t.stop()
	}
}

// wait sleeps, unless the context ends first.
func wait(ctx context.Context, length time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(length):
	}
}
