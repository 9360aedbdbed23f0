package main

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path"
	"strconv"
	"sync"
	"time"
)

// Upstream is a registry whose tags all move to the next version at the same time. It often answers late, so that an old
// answer arrives after a newer one.
type Upstream struct {
	*httptest.Server
	mutex     sync.Mutex
	manifests [][]byte       // by version
	versions  map[string]int // by digest
	random    *rand.Rand
}

func newUpstream(random *rand.Rand) *Upstream {
	u := &Upstream{versions: map[string]int{}, random: random}
	u.publish()
	u.Server = httptest.NewServer(u)
	return u
}

// publish moves the tags, and returns the new version.
func (u *Upstream) publish() int {
	u.mutex.Lock()
	defer u.mutex.Unlock()
	version := len(u.manifests)
	u.manifests = append(u.manifests, smallManifest(int64(version)))
	u.versions[digestOf(u.manifests[version])] = version
	return version
}

// version returns the version of a digest, if it has been published.
func (u *Upstream) version(digest string) (int, bool) {
	u.mutex.Lock()
	defer u.mutex.Unlock()
	version, found := u.versions[digest]
	return version, found
}

func (u *Upstream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	u.mutex.Lock()
	version, byDigest := u.versions[path.Base(r.URL.Path)]
	if !byDigest {
		version = len(u.manifests) - 1
	}
	manifest, chance := u.manifests[version], u.random.IntN(100)
	u.mutex.Unlock()
	switch {
	case chance < 2:
		w.WriteHeader(http.StatusInternalServerError)
		return
	case chance < 20 && !byDigest:
		time.Sleep(time.Duration(chance) * 40 * time.Millisecond)
	}
	w.Header().Set("Content-Type", manifestType)
	w.Header().Set("Content-Length", strconv.Itoa(len(manifest)))
	w.Header().Set(digestHeader, digestOf(manifest))
	fmt.Fprintf(w, "%s", manifest)
}
