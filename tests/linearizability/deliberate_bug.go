package main

import "time"

const attemptTime = 45 * time.Second

// untilViolation repeats a mode until it finds a violation, or the time is up. Each attempt has a new cluster and the
// next seed: the bug may stop a cluster before any client has seen a wrong answer, or stay hidden while the registry
// processes ask the same nodes.
func untilViolation(mode func(*Run) error, limit time.Duration) func(*Run) error {
	return func(r *Run) error {
		for end := time.Now().Add(limit); r.result.violations == 0 && time.Now().Before(end); r.seed++ {
			length := min(attemptTime, time.Until(end))
			r.form.tags.Duration, r.form.passwords.Duration = length, length
			if err := mode(r); err != nil {
				return err
			}
		}
		return nil
	}
}

// ofDeliberateBug returns the result for a registry whose violation must be found. Other failed checks do not count.
func (r *Result) ofDeliberateBug() *Result {
	result := &Result{out: r.out}
	var reasons []string
	if r.violations == 0 {
		reasons = []string{"no violation was found in time"}
	}
	result.check("the deliberate bug is found", reasons)
	return result
}
