package main

import (
	"encoding/json"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"time"
)

// Of a hundred requests, this many get a 500, no answer, or a late one that is still in time.
const (
	refusedShare    = 4
	unansweredShare = 1
	slowShare       = 3
	slowAnswer      = 300 * time.Millisecond
)

// Receiver is the unreliable receiver of a webhook.
type Receiver struct {
	*httptest.Server
	mutex      sync.Mutex
	random     *rand.Rand
	reliable   bool
	deliveries []Delivery
}

func newReceiver(random *rand.Rand) *Receiver {
	r := &Receiver{random: random}
	r.Server = httptest.NewServer(r)
	return r
}

func (r *Receiver) ServeHTTP(writer http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	if err != nil {
		writer.WriteHeader(http.StatusBadRequest) // the sender was killed
		return
	}
	delivery := Delivery{Header: request.Header.Get("webhook-id"), Event: parseCloudEvent(body)}
	r.mutex.Lock()
	n, reliable := r.random.IntN(100), r.reliable
	r.mutex.Unlock()
	switch {
	case reliable || n >= refusedShare+unansweredShare+slowShare:
		delivery.Accepted = true
	case n < slowShare:
		time.Sleep(slowAnswer)
		delivery.Accepted = true
	case n < slowShare+unansweredShare:
		wait(request.Context(), patience) // the sender gives up first, unless it is paused
	}
	// Before the answer, because the sender may go on to the next event right after it.
	r.mutex.Lock()
	r.deliveries = append(r.deliveries, delivery)
	r.mutex.Unlock()
	if !delivery.Accepted {
		writer.WriteHeader(http.StatusInternalServerError)
	}
}

// parseCloudEvent returns the event in a message, or an empty one.
func parseCloudEvent(body []byte) Event {
	var message struct {
		ID, Type string
		Time     time.Time
		Data     Event
	}
	if json.Unmarshal(body, &message) != nil {
		return Event{}
	}
	event := message.Data
	event.ID, event.Time = message.ID, message.Time
	event.Type = strings.Replace(strings.TrimPrefix(message.Type, "dev.roadstead."), "image.pushed", tagSet, 1)
	return event
}

// mend makes the receiver accept all further requests at once.
func (r *Receiver) mend() {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.reliable = true
}

// received returns the requests so far, in the order of their answers.
func (r *Receiver) received() []Delivery {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	return slices.Clone(r.deliveries)
}
