package main

import (
	"testing"
	"time"
)

func TestAMirroredTagMaySkipVersionsButNeverGoesBack(t *testing.T) {
	read := func(call, end int64, version string) Operation {
		return Operation{Key: "k", Kind: Get, Outcome: Done, Found: version, Call: call, Return: end}
	}
	for name, test := range map[string]struct {
		history []Operation
		legal   bool
	}{
		"skips":             {[]Operation{read(0, 1, "1"), read(2, 3, "10"), read(4, 5, "10")}, true},
		"at the same time":  {[]Operation{read(0, 9, "1"), read(2, 3, "2")}, true},
		"back after a read": {[]Operation{read(0, 1, "10"), read(2, 3, "9")}, false},
	} {
		verdict := check(mirroredTag, test.history, time.Minute, t.TempDir())
		if legal := len(verdict.Violations) == 0; legal != test.legal {
			t.Errorf("%s: legal is %v", name, legal)
		}
	}
}
