package main

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"
)

const (
	beforeAllEvents = "1.0.0" // the cursor with which a new cluster begins
	caughtUp        = 30 * time.Second
	watchWriters    = 8
)

// Watch is a cluster with clients that follow its events.
type Watch struct {
	cluster  *Cluster
	watchers []*Watcher
	writers  int // started so far; each has tags of its own
}

// runWatch follows the events through several processes while the leader is killed again and again, and then while the
// index is restored. Whatever a watcher has seen, joined over all its requests, must be the table of events.
func runWatch(r *Run) error {
	if r.single {
		return fmt.Errorf("a single process has no followers")
	}
	cluster, err := r.cluster("cluster.election_milliseconds=600", "cluster.snapshot_entries=50")
	if err != nil {
		return err
	}
	defer r.down()
	// One watcher for each process, and one that asks another process each time.
	w := &Watch{cluster: cluster, watchers: []*Watcher{{name: "all in turn", clients: cluster.Clients, after: beforeAllEvents}}}
	for _, client := range cluster.Clients {
		w.watchers = append(w.watchers, &Watcher{name: client.Name, clients: []*Client{client}, after: beforeAllEvents})
	}

	stop := follow(w.watchers)
	defer stop()
	kept, err := w.writeDuring(func(trickle *Trickle) error { return w.killLeaders(trickle, r.form.leaders) })
	if err != nil {
		return err
	}
	before, wrong := w.compareWithTable(stop, kept, 0)
	fmt.Fprintf(r.out, "leader killed %d times; %d events, %d watchers\n", r.form.leaders, len(before), len(w.watchers))
	r.result.check("each watcher sees every event once and in order", wrong)
	if len(kept) < 100 {
		r.result.valid([]string{fmt.Sprintf("%d acknowledged writes", len(kept))})
	}

	stop = follow(w.watchers)
	defer stop()
	if _, err := cluster.command("admin", "backup", "now", "--name", "watched"); err != nil {
		return err
	}
	lost, err := w.writeDuring(someWrites)
	if err != nil {
		return err
	}
	unseen := awaitWrites(w.watchers, lost)
	if err := cluster.restore("watched"); err != nil {
		return err
	}
	added, err := w.writeDuring(someWrites)
	if err != nil {
		return err
	}
	maps.Copy(kept, added)
	after, wrong := w.compareWithTable(stop, kept, 1)
	fmt.Fprintf(r.out, "restored a backup: %d writes lost, %d new; %d events\n", len(lost), len(added), len(after))
	wrong = append(append(wrong, unseen...), compareRestored(before, after, lost)...)
	r.result.check("after a restore, each watcher is told once where to begin again, and sees the restored table", wrong)
	return nil
}

// writeDuring writes new tags through all processes until the work is done, and returns those that were acknowledged.
func (w *Watch) writeDuring(work func(*Trickle) error) (map[Key]string, error) {
	ctx, stop := context.WithCancel(context.Background())
	trickle := &Trickle{acknowledged: map[Key]string{}}
	var writing sync.WaitGroup
	for range watchWriters {
		writer := w.writers
		w.writers++
		writing.Add(1)
		go func() {
			defer writing.Done()
			trickle.run(ctx, w.cluster.Clients[writer%len(w.cluster.Clients)], writer)
		}()
	}
	err := work(trickle)
	stop()
	writing.Wait()
	return trickle.acknowledged, err
}

func someWrites(trickle *Trickle) error {
	for range 20 {
		if _, err := trickle.next(time.Now(), time.Minute); err != nil {
			return err
		}
	}
	return nil
}

func (w *Watch) killLeaders(trickle *Trickle, count int) error {
	for range count {
		leader, err := w.cluster.leader()
		if err != nil {
			return err
		}
		if err := w.cluster.kill(leader); err != nil {
			return err
		}
		if _, err := trickle.next(time.Now(), time.Minute); err != nil {
			return err
		}
		if err := w.cluster.start(leader); err != nil {
			return err
		}
		time.Sleep(time.Second) // it catches up
	}
	return nil
}

// compareWithTable stops the watchers when they have seen the acknowledged writes. It returns the table of events, and
// where the watchers differ from it. Each must have been told to begin again once for each restore.
func (w *Watch) compareWithTable(stop func(), acknowledged map[Key]string, restores int) ([]seenEvent, []string) {
	wrong := awaitWrites(w.watchers, acknowledged)
	stop()
	table := &Watcher{name: "table", clients: w.cluster.Clients[:1], after: beforeAllEvents}
	stop = follow([]*Watcher{table})
	wrong = append(wrong, awaitWrites([]*Watcher{table}, acknowledged)...)
	stop()
	for _, watcher := range append([]*Watcher{table}, w.watchers...) {
		wrong = append(wrong, watcher.strange...)
		wrong = append(wrong, watcher.compare(table)...)
		if watcher.gone != restores {
			wrong = append(wrong, fmt.Sprintf("%s was told %d times to begin again", watcher.name, watcher.gone))
		}
	}
	return table.seen, wrong
}

// compareRestored says where a restored table does not begin with the events before the backup, or has a later one.
func compareRestored(before, after []seenEvent, lost map[Key]string) []string {
	for n, event := range after {
		if _, isLost := lost[Key{event.Repository, event.Tag}]; isLost {
			return []string{fmt.Sprintf("%v is from after the backup", event)}
		}
		if n < len(before) {
			event.ID = before[n].ID // it names the epoch
			if event != before[n] {
				return []string{fmt.Sprintf("event %d was %v, and is %v after the restore", n, before[n], after[n])}
			}
		}
	}
	return nil
}
