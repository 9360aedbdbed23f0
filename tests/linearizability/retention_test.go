package main

import (
	"fmt"
	"testing"
	"time"
)

func second(n float64) time.Time { return time.UnixMilli(int64(n * 1000)) }

func tagEvent(at float64, before, digest string) Event {
	if digest == "" {
		return Event{Type: tagDeleted, Repository: raceRepository, Tag: "t", Before: before, Cause: retentionCause, Time: second(at)}
	}
	return Event{Type: tagSet, Repository: raceRepository, Tag: "t", Before: before, Digest: digest, Time: second(at)}
}

func imageEvent(at float64, kind, digest string) Event {
	return Event{Type: kind, Repository: raceRepository, Digest: digest, Time: second(at)}
}

// expect compares the number of violations that a checker has found.
func expect(t *testing.T, name string, wanted int, found []string) {
	t.Helper()
	if len(found) != wanted {
		t.Errorf("%s: expected %d violations, found %q", name, wanted, found)
	}
}

func TestATagStaysForItsIdleTimeAfterEachPush(t *testing.T) {
	push := func(at float64, digest string) Push {
		return Push{Key{raceRepository, "t"}, digest, second(at), second(at + 0.1)}
	}
	first, once, twice := tagEvent(10, "", "a"), []Push{push(10.9, "a")}, []Push{push(10, "a"), push(12.1, "a")}
	expect(t, "in time", 0, earlyTagDeletions([]Event{first, tagEvent(12, "a", "")}, once))
	expect(t, "early", 1, earlyTagDeletions([]Event{first, tagEvent(11, "a", "")}, once))
	expect(t, "after a refresh", 1, earlyTagDeletions([]Event{first, tagEvent(12, "a", "")}, twice))
	expect(t, "before a refresh", 0, earlyTagDeletions([]Event{first, tagEvent(12, "a", ""), tagEvent(12, "", "a")}, twice))
	moved := []Push{push(10, "a"), push(12.1, "b")}
	expect(t, "after a new image", 1, earlyTagDeletions([]Event{first, tagEvent(12, "a", "b"), tagEvent(12, "b", "")}, moved))
	expect(t, "as the old image", 1, earlyTagDeletions([]Event{first, tagEvent(12, "a", "b"), tagEvent(12, "a", "")}, moved))
	expect(t, "a lost push", 1, earlyTagDeletions([]Event{first}, moved))
}

func TestAnImageStaysAfterItsLastTagAndIsGoneInTheEnd(t *testing.T) {
	pushed, set, untagged := imageEvent(10, manifestPushed, "a"), tagEvent(10, "", "a"), tagEvent(12, "a", "")
	deleted := func(at float64) Event { return imageEvent(at, manifestDeleted, "a") }
	expect(t, "in time", 0, earlyImageDeletions([]Event{pushed, set, untagged, deleted(14)}))
	expect(t, "early", 1, earlyImageDeletions([]Event{pushed, set, untagged, deleted(13)}))
	expect(t, "tagged again", 1, earlyImageDeletions([]Event{pushed, set, untagged, tagEvent(13, "", "a"), deleted(14)}))
	expect(t, "both are left", 2, leftovers([]Event{pushed, set}))
	expect(t, "the image is left", 1, leftovers([]Event{pushed, set, untagged}))
	expect(t, "nothing is left", 0, leftovers([]Event{pushed, set, untagged, deleted(14)}))
}

func TestWhatIsInUseStays(t *testing.T) {
	use := Use{Key: Key{raceRepository, "a"}, Reported: second(10.5), Last: second(15.5)}
	for at, wanted := range map[float64]int{10: 0, 12: 1, 15: 0} {
		expect(t, fmt.Sprint("deleted at ", at), wanted, lostUses([]Event{imageEvent(at, manifestDeleted, "a")}, []Use{use}))
	}
	use.Absent = []string{"404"}
	expect(t, "absent", 1, lostUses(nil, []Use{use}))
}

func TestEventsArriveAtLeastOnceInOrderAndUnderOneID(t *testing.T) {
	events := []Event{tagEvent(1, "", "a"), tagEvent(2, "a", "b"), tagEvent(3, "", "c")}
	events[0].ID, events[1].ID, events[2].ID, events[2].Repository = "1.9.0", "1.10.0", "1.11.0", "other"
	taken := func(n int) Delivery { return Delivery{events[n].ID, events[n], true} }
	failed := Delivery{events[0].ID, events[0], false}
	for name, test := range map[string]struct {
		deliveries                   []Delivery
		missing, misplaced, mistaken int
	}{
		"repeated":           {[]Delivery{taken(2), failed, taken(0), taken(1), taken(0)}, 0, 0, 0},
		"given up":           {[]Delivery{failed, taken(1), taken(2)}, 1, 0, 0},
		"overtaken":          {[]Delivery{failed, taken(1), taken(0), taken(2)}, 0, 1, 0},
		"under another's id": {[]Delivery{taken(0), taken(1), taken(2), {events[0].ID, events[1], true}}, 0, 0, 1},
		"under a new id":     {[]Delivery{taken(0), taken(1), taken(2), {"2.9.0", events[0], true}}, 0, 0, 1},
	} {
		expect(t, name, test.missing, undelivered(events, test.deliveries))
		expect(t, name, test.misplaced, misordered(events, test.deliveries))
		expect(t, name, test.mistaken, misnamed(events, test.deliveries))
	}
}
