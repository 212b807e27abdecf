// Remembers which cluster has given each token, lease id and revision to the program. A cluster that has lost its data
// can give the same numbers to other clients, so a number is only sent to the cluster that it came from.

package lockmgr

import "sync"

// Each source remembers at least this many of its latest numbers, and at most twice as many: 10000 events with a token,
// a lease id and a revision each.
const rememberedMin = 30_000

// The kinds of numbers, as keys of one map.
type (
	tokenID    uint64
	leaseID    uint64
	revisionID uint64
)

type origins struct {
	mu sync.Mutex
	// A report does not rebind a number that was the program's own, or else a look at the new holder would make the
	// old token current again.
	own, reported recentNumbers
}

// recentNumbers maps numbers to their clusters.
type recentNumbers struct{ newer, older map[any]int }

func (o *origins) noteOwn(cluster int, number any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.own.set(number, cluster)
}

func (o *origins) noteReported(cluster int, numbers ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, number := range numbers {
		o.reported.set(number, cluster)
	}
}

// of returns the cluster of a number. One that the program has from elsewhere belongs to the current cluster.
func (o *origins) of(number any, current int) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, numbers := range []map[any]int{o.own.newer, o.own.older, o.reported.newer, o.reported.older} {
		if cluster, isKnown := numbers[number]; isKnown {
			return cluster
		}
	}
	return current
}

func (r *recentNumbers) set(number any, cluster int) {
	if r.newer == nil || len(r.newer) == rememberedMin {
		r.newer, r.older = map[any]int{}, r.newer
	}
	r.newer[number] = cluster
}

// currentCluster returns the number that the keeper has for the cluster of the latest session.
func (c *Client) currentCluster() int {
	if l := c.state.Load().lease; l != nil {
		return l.cluster
	}
	return 0
}

func (c *Client) clusterOf(number any) int { return c.origins.of(number, c.currentCluster()) }
