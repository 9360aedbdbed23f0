package main

import (
	"io"
	"testing"
	"time"
)

func TestAClusterThatStopsWithoutAViolationIsReplaced(t *testing.T) {
	run, attempts := &Run{result: &Result{out: io.Discard}}, 0
	mode := func(r *Run) error {
		if attempts++; attempts < 3 {
			r.result.check("the cluster recovers", []string{"it has no quorum"})
		} else {
			r.result.violations++
		}
		return nil
	}
	if err := untilViolation(mode, time.Minute)(run); err != nil || attempts != 3 {
		t.Errorf("%d attempts; error: %v", attempts, err)
	}
	if code := run.result.ofDeliberateBug().code(); code != exitPassed {
		t.Errorf("exit code %d", code)
	}
}

func TestOnlyAViolationCountsAsFindingADeliberateBug(t *testing.T) {
	run := &Run{result: &Result{out: io.Discard}}
	mode := func(r *Run) error {
		r.result.check("the cluster recovers", []string{"it has no quorum"})
		return nil
	}
	if err := untilViolation(mode, time.Millisecond)(run); err != nil {
		t.Fatal(err)
	}
	if code := run.result.ofDeliberateBug().code(); code != exitFailed {
		t.Errorf("exit code %d", code)
	}
}
