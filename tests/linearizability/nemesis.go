package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"time"
)

// errSkipped means that a fault cannot be injected here; its text has the reason.
var errSkipped = errors.New("skipped")

// Nemesis injects one kind of fault into a cluster, and undoes it.
type Nemesis struct {
	Name   string
	Weight int
	// Fire injects the fault, undoes it, and returns a description that is printed.
	Fire func(*Field) (string, error)
}

// Field is the cluster under faults, with the random choices for them.
type Field struct {
	*Cluster
	random      *rand.Rand
	pause       [2]time.Duration // shortest and longest SIGSTOP or partition
	maxDowntime time.Duration    // of a killed process
}

// between returns a random duration.
func (f *Field) between(from, to time.Duration) time.Duration {
	return from + time.Duration(f.random.Int64N(int64(to-from)+1))
}

func (f *Field) waitDuringFault() { time.Sleep(f.between(f.pause[0], f.pause[1])) }

func (f *Field) pick(names []string) string { return names[f.random.IntN(len(names))] }

// victim picks an index node: the leader half of the time.
func (f *Field) victim() (name, role string, err error) {
	leader, err := f.leader()
	if err != nil {
		return "", "", err
	}
	if f.random.IntN(2) == 0 || len(f.Index) == 1 {
		return leader, "leader", nil
	}
	return f.pick(others(f.Index, leader)), "follower", nil
}

func others(names []string, except ...string) []string {
	var rest []string
	for _, name := range names {
		if !slices.Contains(except, name) {
			rest = append(rest, name)
		}
	}
	return rest
}

// nemeses that work on processes; partitions are in partitions.go.
var processNemeses = []Nemesis{
	{"kill-index", 4, func(f *Field) (string, error) {
		name, role, err := f.victim()
		if err != nil {
			return "", err
		}
		if err := f.kill(name); err != nil {
			return "", err
		}
		down := f.between(0, f.maxDowntime)
		time.Sleep(down)
		return fmt.Sprintf("%s (%s), down for %v", name, role, down.Round(time.Millisecond)), f.start(name)
	}},
	{"kill-all-index", 2, func(f *Field) (string, error) {
		for _, name := range f.Index {
			if err := f.signal(name, syscall.SIGKILL); err != nil {
				return "", err
			}
		}
		var failed error
		for _, name := range f.Index {
			failed = errors.Join(failed, f.awaitExit(name), f.start(name))
		}
		return strings.Join(f.Index, " "), failed
	}},
	{"kill-registry", 2, func(f *Field) (string, error) {
		name := f.pick(f.Registries)
		if err := f.kill(name); err != nil {
			return "", err
		}
		time.Sleep(f.between(0, f.maxDowntime))
		return name, f.start(name)
	}},
	{"pause", 3, func(f *Field) (string, error) {
		name, role, err := f.victim()
		if err != nil {
			return "", err
		}
		return f.stop(name, role)
	}},
	{"pause-leader", 2, func(f *Field) (string, error) {
		name, err := f.leader()
		if err != nil {
			return "", err
		}
		return f.stop(name, "leader")
	}},
	{"restart", 2, func(f *Field) (string, error) {
		name, role, err := f.victim()
		if err != nil {
			return "", err
		}
		if err := f.terminate(name); err != nil {
			return "", err
		}
		return fmt.Sprintf("%s (%s)", name, role), f.start(name)
	}},
	{"clock", 2, clock},
	{"slow-disk", 1, slowDisk},
	{"replace", 1, replaceNode},
	{"transfer", 1, func(f *Field) (string, error) {
		if f.single {
			return "", fmt.Errorf("%w: there is no other node to lead", errSkipped)
		}
		output, err := f.admin("transfer")
		return strings.TrimSpace(string(output)), err
	}},
}

// stop pauses a process for a while.
func (f *Field) stop(name, role string) (string, error) {
	if err := f.signal(name, syscall.SIGSTOP); err != nil {
		return "", err
	}
	pause := f.between(f.pause[0], f.pause[1])
	time.Sleep(pause)
	return fmt.Sprintf("%s (%s) for %v", name, role, pause.Round(time.Millisecond)), f.signal(name, syscall.SIGCONT)
}

// replaceNode kills a node, wipes its volume, and adds it as a new member in the place of the old one.
func replaceNode(f *Field) (string, error) {
	if f.single {
		return "", fmt.Errorf("%w: a single process has no peers to rebuild from", errSkipped)
	}
	name, role, err := f.victim()
	if err != nil {
		return "", err
	}
	id, err := f.voterID(name)
	if err != nil {
		return "", err
	}
	if err := errors.Join(f.kill(name), f.wipe(name), f.start(name)); err != nil {
		return "", err
	}
	// The call is refused while there is no leader, or while the node is starting. It is safe to repeat.
	err = until(2*time.Minute, name+" is a member again", func() error {
		_, err := f.admin("add", f.peers[name], "--replace", id)
		return err
	})
	return fmt.Sprintf("%s (%s, node %s)", name, role, id), err
}

// recover waits until writes succeed again at each registry process.
func (f *Field) recover(limit time.Duration) (time.Duration, error) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	for _, client := range f.Clients {
		key := Key{repositories[0], "recovered"}
		content := smallManifest(-time.Now().UnixNano())
		header := map[string]string{"Content-Type": manifestType}
		got, err := client.retry(ctx, http.MethodPut, manifestPath(key.Repository, key.Tag), header, content)
		if err == nil && got.status != http.StatusCreated {
			err = fmt.Errorf("a write at %s was answered %v", client.Name, got)
		}
		if err != nil {
			return time.Since(began), err
		}
	}
	return time.Since(began), nil
}
