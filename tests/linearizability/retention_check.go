package main

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// The ages after which the retention of the mode deletes.
const (
	idleFor     = 2 * time.Second
	untaggedFor = 2 * time.Second
)

const (
	retentionCause = "retention:race"
	timeResolution = time.Second            // of events: their times are rounded down
	clockSlack     = 100 * time.Millisecond // between the time of the index and that of the clients
)

// Types of events.
const (
	tagSet          = "tag.set"
	tagDeleted      = "tag.deleted"
	manifestPushed  = "manifest.pushed"
	manifestDeleted = "manifest.deleted"
)

// Event is a line of the table of events.
type Event struct {
	ID, Type, Repository, Tag, Digest, Before, Cause string
	Time                                             time.Time
}

func (e Event) String() string {
	return fmt.Sprintf("%s (%s of %s:%s, %.19q to %.19q, at %s)", e.ID, e.Type, e.Repository, e.Tag, e.Before, e.Digest, moment(e.Time))
}

// subject is the tag of an event, or else its manifest.
func (e Event) subject() Key {
	if e.Tag == "" {
		return Key{e.Repository, e.Digest}
	}
	return Key{e.Repository, e.Tag}
}

func (e Event) deletes() bool { return e.Type == tagDeleted || e.Type == manifestDeleted }

// latest is when the event has happened at the latest, by the clock of the clients.
func (e Event) latest() time.Time { return e.Time.Add(timeResolution + clockSlack) }

func moment(at time.Time) string { return at.UTC().Format("15:04:05.000") }

// Push is an acknowledged push of a tag. Each digest belongs to one tag.
type Push struct {
	Key          Key
	Digest       string
	Call, Return time.Time
}

// Use is a tag or a digest of an image that was reported as used, and then seen present.
type Use struct {
	Key            Key
	Pushed         time.Time
	Reported, Last time.Time // the report was acknowledged; the last moment before it was withdrawn
	Absent         []string  // the reads in between that did not find it
}

func pushesByDigest(pushes []Push) map[string][]Push {
	found := map[string][]Push{}
	for _, push := range pushes {
		found[push.Digest] = append(found[push.Digest], push)
	}
	return found
}

// earlyTagDeletions says which tags were deleted less than idleFor after a push that precedes the deletion in the log.
// The pushes of each digest are in the order of their calls.
//
// A push that only refreshes a tag is no event. But it would be one after the deletion, so all pushes of a digest precede
// a deletion after which the tag is never set to it again. Otherwise, only the first is known to.
func earlyTagDeletions(events []Event, pushes []Push) (wrong []string) {
	byDigest, lastSet := pushesByDigest(pushes), map[string]int{}
	for n, event := range events {
		if event.Type == tagSet {
			lastSet[event.Digest] = n
		}
	}
	for _, push := range pushes {
		if _, found := lastSet[push.Digest]; !found {
			wrong = append(wrong, fmt.Sprintf("no event sets %v to %s, which was acknowledged", push.Key, push.Digest))
		}
	}
	current := map[Key]string{}
	for n, event := range events {
		if event.Tag == "" {
			continue
		}
		if was := current[event.subject()]; event.Before != was {
			wrong = append(wrong, fmt.Sprintf("%v follows an event that left the tag at %q", event, was))
		}
		current[event.subject()] = event.Digest
		if event.Type != tagDeleted {
			continue
		}
		if event.Cause != retentionCause || event.Repository != raceRepository {
			wrong = append(wrong, fmt.Sprintf("%v has the cause %q", event, event.Cause))
		}
		if own := byDigest[event.Before]; len(own) > 0 {
			push := own[len(own)-1]
			if lastSet[event.Before] > n {
				push = own[0]
			}
			if event.latest().Before(push.Call.Add(idleFor)) {
				wrong = append(wrong, fmt.Sprintf("%v follows a push that began at %s", event, moment(push.Call)))
			}
		}
	}
	return wrong
}

// earlyImageDeletions says which images were deleted with a tag, or less than untaggedFor after they last had one.
func earlyImageDeletions(events []Event) (wrong []string) {
	untagged := map[string]Event{} // by digest: the event since which it has no tag
	for _, event := range events {
		switch event.Type {
		case manifestPushed:
			untagged[event.Digest] = event
		case tagSet, tagDeleted:
			untagged[event.Before] = event
			delete(untagged, event.Digest)
		case manifestDeleted:
			if last, found := untagged[event.Digest]; !found {
				wrong = append(wrong, fmt.Sprintf("%v deletes an image that has a tag", event))
			} else if event.Time.Sub(last.Time) < untaggedFor {
				wrong = append(wrong, fmt.Sprintf("%v follows %v", event, last))
			}
		}
	}
	return wrong
}

// lostUses says what was absent or deleted while it was in use.
func lostUses(events []Event, uses []Use) (wrong []string) {
	deletions := map[Key][]Event{}
	for _, event := range events {
		if event.deletes() {
			deletions[event.subject()] = append(deletions[event.subject()], event)
		}
	}
	for _, use := range uses {
		reasons := slices.Clone(use.Absent)
		for _, event := range deletions[use.Key] {
			if event.Time.After(use.Reported.Add(clockSlack)) && event.latest().Before(use.Last) {
				reasons = append(reasons, event.String())
			}
		}
		if len(reasons) > 0 {
			wrong = append(wrong, fmt.Sprintf("%v was in use from %s to %s: %s", use.Key, moment(use.Reported), moment(use.Last), reasons[0]))
		}
	}
	return wrong
}

// leftovers returns the tags and images of raceRepository that exist after the events.
func leftovers(events []Event) []string {
	existing := map[string]bool{}
	for _, event := range events {
		if name := event.subject().String(); event.deletes() {
			delete(existing, name)
		} else if event.Repository == raceRepository {
			existing[name] = true
		}
	}
	return slices.Sorted(maps.Keys(existing))
}

// overtaken counts the tags that were due, and got another image before retention deleted them.
func overtaken(events []Event, pushes []Push) (count int) {
	byDigest := pushesByDigest(pushes)
	for _, event := range events {
		old, next := byDigest[event.Before], byDigest[event.Digest]
		if event.Repository == raceRepository && len(old) > 0 && len(next) > 0 && next[0].Call.Sub(old[len(old)-1].Return) > idleFor {
			count++
		}
	}
	return count
}

// Delivery is a request to the receiver of the webhook.
type Delivery struct {
	Header   string // webhook-id
	Event    Event
	Accepted bool
}

// undelivered says which events of tags the receiver has not accepted.
func undelivered(events []Event, deliveries []Delivery) (wrong []string) {
	accepted := map[string]bool{}
	for _, delivery := range deliveries {
		accepted[delivery.Header] = accepted[delivery.Header] || delivery.Accepted
	}
	for _, event := range events {
		if event.Tag != "" && !accepted[event.ID] {
			wrong = append(wrong, fmt.Sprintf("%v was not delivered", event))
		}
	}
	return wrong
}

// misordered says which events were accepted for the first time after a later one of their repository.
func misordered(events []Event, deliveries []Delivery) (wrong []string) {
	waiting, newest := map[string]int{}, map[string]int{} // places in the table, by id and by repository
	for n, event := range events {
		waiting[event.ID] = n
	}
	for _, delivery := range deliveries {
		n, isFirst := waiting[delivery.Header]
		if !isFirst || !delivery.Accepted {
			continue
		}
		delete(waiting, delivery.Header)
		repository := events[n].Repository
		if n < newest[repository] {
			wrong = append(wrong, fmt.Sprintf("%v was first delivered after %v", events[n], events[newest[repository]]))
		}
		newest[repository] = max(n, newest[repository])
	}
	return wrong
}

// misnamed says which requests, accepted or not, differ from the event of a tag that has their id.
func misnamed(events []Event, deliveries []Delivery) (wrong []string) {
	byID := map[string]Event{}
	for _, event := range events {
		byID[event.ID] = event
	}
	for _, delivery := range deliveries {
		if event := byID[delivery.Header]; event != delivery.Event || event.Tag == "" {
			wrong = append(wrong, fmt.Sprintf("%v was sent as %q, which is %v", delivery.Event, delivery.Header, event))
		}
	}
	return wrong
}
