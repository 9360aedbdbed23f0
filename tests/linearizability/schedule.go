package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sort"
	"strings"
	"time"
)

// Schedule says how long faults are injected into a cluster, and how much must happen so that the run proves something.
type Schedule struct {
	Duration time.Duration
	Firings  int           // of each nemesis, at least
	Useful   int64         // minimum of operations in total: faults continue until they are done
	Calm     time.Duration // between two faults
	Floor    float64       // minimum of useful operations a second in each calm
	Patience time.Duration // how long a client may still wait for a request that the last fault has held up
	Recovery time.Duration // how long writes may fail at any process after a fault is undone
	Pause    [2]time.Duration
	Down     time.Duration
	// Says what has happened too seldom so far. Faults then go on for up to the overtime.
	TooFew func() []string
}

// overtime bounds how long a schedule waits for rare events.
const overtime = 2 * time.Minute

// isIncomplete says whether a run of this length must go on.
func (s Schedule) isIncomplete(elapsed time.Duration, useful int64) bool {
	return elapsed < s.Duration || useful < s.Useful || (s.TooFew != nil && elapsed < s.Duration+overtime && len(s.TooFew()) > 0)
}

// Record is what a schedule did.
type Record struct {
	fired    counts
	skipped  map[string]string // nemesis to reason
	floors   []float64         // operations a second of each calm
	recovery []time.Duration
	invalid  []string
	failed   []string
}

// nemesesFor returns the faults that are possible in the cluster, or the named ones.
func nemesesFor(c *Cluster, only []string) ([]Nemesis, error) {
	all := processNemeses
	if !c.single {
		all = append(append([]Nemesis{}, all...), partitionNemeses...)
	}
	if len(only) == 0 {
		return all, nil
	}
	var chosen []Nemesis
	for _, name := range only {
		found := false
		for _, nemesis := range all {
			if nemesis.Name == name {
				chosen, found = append(chosen, nemesis), true
			}
		}
		if !found && name != "none" {
			return nil, fmt.Errorf("unknown nemesis %s", name)
		}
	}
	return chosen, nil
}

// run injects faults until the duration has passed, each nemesis has fired often enough, and enough has
// happened. It starts with some rounds of all nemeses in random order, and then chooses by weight. It ends early with the
// context.
func (s Schedule) run(ctx context.Context, c *Cluster, nemeses []Nemesis, random *rand.Rand, useful func() int64, out io.Writer) *Record {
	record := &Record{skipped: map[string]string{}}
	field := &Field{Cluster: c, random: random, pause: s.Pause, maxDowntime: s.Down}
	s.awaitLoad(ctx, useful)
	began := time.Now()
	var due []Nemesis
	for range s.Firings {
		for _, n := range random.Perm(len(nemeses)) {
			due = append(due, nemeses[n])
		}
	}
	for ctx.Err() == nil && (len(due) > 0 || s.isIncomplete(time.Since(began), useful())) {
		rate := s.calm(ctx, useful)
		if ctx.Err() != nil {
			return record
		}
		record.floors = append(record.floors, rate)
		if rate < s.Floor {
			record.invalid = append(record.invalid, fmt.Sprintf("%.1f operations a second after %v, floor %.1f", rate, since(began), s.Floor))
		}
		if len(nemeses) == 0 {
			continue
		}
		var nemesis Nemesis
		if len(due) > 0 {
			nemesis, due = due[0], due[1:]
		} else {
			nemesis = weighted(nemeses, random)
		}
		if record.skipped[nemesis.Name] != "" {
			continue
		}
		fired := time.Now()
		description, err := nemesis.Fire(field)
		switch {
		case errors.Is(err, errSkipped):
			record.skipped[nemesis.Name] = err.Error()
			fmt.Fprintf(out, "%8v %s: %v\n", since(began), nemesis.Name, err)
			continue
		case err != nil:
			record.failed = append(record.failed, fmt.Sprintf("%s after %v: %v", nemesis.Name, since(began), err))
			fmt.Fprintf(out, "%8v %s: FAILED: %v\n", since(began), nemesis.Name, err)
			return record
		}
		record.fired.add(nemesis.Name)
		recovered, err := field.recover(s.Recovery)
		record.recovery = append(record.recovery, recovered)
		fmt.Fprintf(out, "%8v %s: %s (%v); writes again after %v; %.0f operations a second before\n",
			since(began), nemesis.Name, description, since(fired), recovered.Round(time.Millisecond), rate)
		if err != nil {
			record.failed = append(record.failed, fmt.Sprintf("no recovery within %v of %s (%s): %v", s.Recovery, nemesis.Name, description, err))
			fmt.Fprintf(out, "%8v %s: FAILED: %v\n", since(began), nemesis.Name, err)
			return record
		}
	}
	return record
}

// calm waits between two faults, and returns the useful operations a second. A calm below the floor is repeated while
// the clients may still wait for requests from the time of the fault.
func (s Schedule) calm(ctx context.Context, useful func() int64) float64 {
	for released := time.Now().Add(s.Patience); ; {
		before, began := useful(), time.Now()
		wait(ctx, s.Calm)
		rate := float64(useful()-before) / time.Since(began).Seconds()
		if rate >= s.Floor || !began.Before(released) || ctx.Err() != nil {
			return rate
		}
	}
}

// awaitLoad waits for the first operation. That may take longer than a calm, which would then count as idle.
func (s Schedule) awaitLoad(ctx context.Context, useful func() int64) {
	for end := time.Now().Add(s.Recovery); useful() == 0 && ctx.Err() == nil && time.Now().Before(end); {
		time.Sleep(10 * time.Millisecond)
	}
}

func since(began time.Time) time.Duration { return time.Since(began).Round(100 * time.Millisecond) }

func weighted(nemeses []Nemesis, random *rand.Rand) Nemesis {
	total := 0
	for _, nemesis := range nemeses {
		total += nemesis.Weight
	}
	at := random.IntN(total)
	for _, nemesis := range nemeses {
		if at -= nemesis.Weight; at < 0 {
			return nemesis
		}
	}
	return nemeses[0]
}

// judge returns why the run is invalid: the recorded reasons, and nemeses that fired too seldom.
func (r *Record) judge(nemeses []Nemesis, firings int) []string {
	invalid := r.invalid
	for _, nemesis := range nemeses {
		if got := r.fired.count(nemesis.Name); got < firings && r.skipped[nemesis.Name] == "" {
			invalid = append(invalid, fmt.Sprintf("%s fired %d times, expected at least %d", nemesis.Name, got, firings))
		}
	}
	return invalid
}

func (r *Record) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "faults: %v\n", &r.fired)
	for name, reason := range r.skipped {
		fmt.Fprintf(&text, "skipped: %s: %s\n", name, reason)
	}
	sort.Float64s(r.floors)
	if len(r.floors) > 0 {
		fmt.Fprintf(&text, "operations a second in calm: min %.0f, median %.0f\n", r.floors[0], r.floors[len(r.floors)/2])
	}
	fmt.Fprintf(&text, "writes again after a fault: %s\n", distribution(r.recovery))
	return text.String()
}

// distribution summarizes some durations in one line.
func distribution(durations []time.Duration) string {
	if len(durations) == 0 {
		return "none"
	}
	sorted := append([]time.Duration{}, durations...)
	sort.Slice(sorted, func(a, b int) bool { return sorted[a] < sorted[b] })
	at := func(share float64) time.Duration {
		return sorted[int(share*float64(len(sorted)-1))].Round(time.Millisecond)
	}
	return fmt.Sprintf("%d times: min %v, p50 %v, p90 %v, max %v", len(sorted), at(0), at(0.5), at(0.9), at(1))
}
