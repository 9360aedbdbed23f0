package main

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"time"
)

// calms runs a schedule without faults over a load that does one operation each millisecond, except between two times.
func calms(t *testing.T, from, to time.Duration) *Record {
	t.Helper()
	began := time.Now()
	useful := func() int64 {
		at := time.Since(began)
		return (min(at, from) + max(at-to, 0)).Milliseconds()
	}
	schedule := Schedule{Duration: 600 * time.Millisecond, Calm: 100 * time.Millisecond, Floor: 10, Patience: time.Second, Recovery: 10 * time.Second}
	return schedule.run(context.Background(), &Cluster{}, nil, rand.New(rand.NewPCG(1, 1)), useful, io.Discard)
}

func TestACalmIsCountedFromTheFirstOperationOn(t *testing.T) {
	if record := calms(t, 0, 300*time.Millisecond); len(record.invalid) != 0 {
		t.Error(record.invalid)
	}
}

func TestACalmGoesOnWhileClientsMayStillWait(t *testing.T) {
	if record := calms(t, 50*time.Millisecond, 500*time.Millisecond); len(record.invalid) != 0 {
		t.Error(record.invalid)
	}
}

func TestACalmInWhichNothingIsDoneMakesTheRunInvalid(t *testing.T) {
	if record := calms(t, 50*time.Millisecond, time.Hour); len(record.invalid) == 0 {
		t.Error("the run is valid, although the load had stopped")
	}
}

func TestAScheduleGoesOnUntilRareEventsHaveHappened(t *testing.T) {
	missing := []string{"a deletion"}
	schedule := Schedule{Duration: time.Second, TooFew: func() []string { return missing }}
	if !schedule.isIncomplete(2*time.Second, 0) {
		t.Error("it ends although a deletion is missing")
	}
	if schedule.isIncomplete(time.Second+overtime, 0) {
		t.Error("it goes on after the overtime")
	}
	if missing = nil; schedule.isIncomplete(2*time.Second, 0) {
		t.Error("it goes on although nothing is missing")
	}
}

func TestAScheduleEndsAtAFailedFault(t *testing.T) {
	fired := 0
	broken := Nemesis{"broken", 1, func(*Field) (string, error) { fired++; return "", errors.New("broken") }}
	schedule := Schedule{Duration: time.Minute, Calm: time.Millisecond}
	record := schedule.run(context.Background(), &Cluster{}, []Nemesis{broken}, rand.New(rand.NewPCG(1, 1)), func() int64 { return 1 }, io.Discard)
	if fired != 1 || len(record.failed) != 1 {
		t.Errorf("fired %d times; failed: %v", fired, record.failed)
	}
}
