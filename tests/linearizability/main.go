// Command linearizability runs a cluster of real processes under faults of many kinds, and checks what its clients saw.
//
// See README.md for the modes, and docs/explanation/consistency.md for what they prove.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

var modes = map[string]func(*Run) error{
	"tags":           runTags,
	"passwords":      runPasswords,
	"read-your-push": runReadYourPush,
	"two-writers":    runTwoWriters,
	"leader-kill":    runLeaderKill,
	"watch":          runWatch,
	"reclaim":        runReclaim,
	"undo":           runUndo,
	"mirror":         runMirror,
	"retention":      runRetention,
}

func main() {
	names := flag.String("mode", "tags", "modes to run, separated by commas: tags, passwords, read-your-push, two-writers, leader-kill, watch, reclaim, undo, mirror, retention")
	long := flag.Bool("long", false, "run the long form")
	single := flag.Bool("single", false, "run one process instead of a cluster, as the baseline")
	binary := flag.String("binary", "", "path of the roadstead binary")
	root := flag.String("root", ".", "root of the repository")
	results := flag.String("results", "", "directory for histories and pictures")
	seed := flag.Uint64("seed", uint64(time.Now().UnixNano()), "seed of the schedule and the load")
	only := flag.String("nemesis", "", "only these faults, separated by commas; none disables all")
	duration := flag.Duration("duration", 0, "duration of the schedule, instead of the form's")
	firings := flag.Int("firings", -1, "minimum number of faults of each kind, instead of the form's")
	images := flag.Int64("images", -1, "minimum number of images in the mode read-your-push, instead of the form's")
	nodes := flag.Int("nodes", 0, "number of index nodes, instead of the form's")
	registries := flag.Int("registries", 0, "number of registry processes, instead of the form's")
	pulling := flag.Int("pulling", 0, "number of registry processes from which the mode tags only reads")
	expected := flag.Duration("expect-violation", 0, "pass only if a violation of the mode tags, passwords or mirror is found within this time")
	keep := flag.Bool("keep", false, "keep the files of the cluster")
	flag.Parse()

	form := shortForm
	if *long {
		checkPatience = longCheckPatience
		form = longForm
	}
	for _, schedule := range []*Schedule{&form.tags, &form.passwords, &form.push, &form.mirror, &form.retention} {
		if *duration > 0 {
			schedule.Duration = *duration
		}
		if *firings >= 0 {
			schedule.Firings = *firings
		}
	}
	if *duration > 0 {
		form.reclaim = *duration
	}
	if *images >= 0 {
		form.push.Useful = *images
	}
	if *nodes > 0 {
		form.nodes = *nodes
	}
	if *registries > 0 {
		form.registries = *registries
	}
	form.pulling = *pulling
	if *expected > 0 {
		form.tags.Firings, form.passwords.Firings, form.epoch = 0, 0, 5*time.Second
	}
	run := &Run{form: form, root: absolute(*root), binary: absolute(*binary), results: absolute(*results), seed: *seed, single: *single, out: os.Stdout}
	if *only != "" {
		run.only = strings.Split(*only, ",")
	}
	os.Exit(runModes(run, strings.Split(*names, ","), *expected, *keep))
}

// runModes runs the modes one after another and prints the totals.
func runModes(run *Run, names []string, expected time.Duration, keep bool) int {
	scratch, err := os.MkdirTemp("", "roadstead-proof-")
	if err != nil {
		return trouble(err)
	}
	run.scratch = scratch
	if err := os.MkdirAll(run.results, 0o755); err != nil {
		return trouble(err)
	}
	fmt.Printf("seed %d; results in %s; the cluster in %s\n", run.seed, run.results, scratch)
	run.result = &Result{out: run.out}
	defer run.down()
	interrupted := make(chan os.Signal, 1)
	signal.Notify(interrupted, os.Interrupt, syscall.SIGTERM)
	go func() {
		<-interrupted
		run.down()
		os.Exit(trouble(errors.New("interrupted")))
	}()
	for _, name := range names {
		mode, found := modes[name]
		if !found {
			return trouble(fmt.Errorf("unknown mode %s", name))
		}
		if expected > 0 {
			mode = untilViolation(mode, expected)
		}
		fmt.Printf("-- %s\n", name)
		began := time.Now()
		if err := mode(run); err != nil {
			return trouble(fmt.Errorf("%s: %w (see the logs in %s)", name, err, scratch))
		}
		fmt.Printf("%s: %v\n", name, since(began))
	}
	result := run.result
	if expected > 0 {
		result = result.ofDeliberateBug()
	}
	if result.code() == exitPassed && !keep {
		os.RemoveAll(scratch)
	} else {
		fmt.Printf("the logs of the processes are in %s\n", scratch)
	}
	fmt.Printf("linearizability: %d passed, %d failed\n", result.passed, result.failed+result.invalid)
	return result.code()
}

func trouble(err error) int {
	fmt.Fprintln(os.Stderr, "linearizability:", err)
	fmt.Println("linearizability: 0 passed, 1 failed")
	return exitTrouble
}

func absolute(path string) string {
	full, err := filepath.Abs(path)
	if err != nil {
		return path
	}
	return full
}
