// How the keeper finds the leader of the cluster, where a call needs no forwarding. It scouts only the addresses of the
// program's endpoints, one at a time, while the current session continues. A scout that fails has no effect.

package lockmgr

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

const searchPause = time.Minute

// A search for one leader. The zero value is no search.
type search struct {
	goal
	due   <-chan time.Time // Of the first scout.
	scout *attempt
	ended chan *attempt
	tried map[*target]bool
}

// A goal is a leader, and the term in which a node has named it. The term 0 stands for all terms.
type goal struct {
	leader string
	term   uint64
}

// noteLeader takes the leader_id of a welcome or a renewal, which is empty if the client shall stay.
func (k *keeper) noteLeader(d *directory, leader string) {
	if leader == k.search.leader {
		return
	}
	k.stopSearch()
	maps.DeleteFunc(k.searched, func(_ goal, at time.Time) bool { return now().Sub(at) >= searchPause })
	wanted := goal{leader, k.term}
	if leader == "" || k.staysAtNode || !k.searched[wanted].IsZero() || !k.searched[goal{leader, 0}].IsZero() {
		return
	}
	d.refresh(k.ctx)
	// After an election, the clients must not all move at once.
	due := time.After(rand.N(min(k.config.TTL/3, time.Second)))
	k.search = search{goal: wanted, due: due, ended: make(chan *attempt, 1), tried: map[*target]bool{}}
}

func (k *keeper) stopSearch() {
	if k.search.scout != nil {
		k.search.scout.cancel(errNoResponse)
	}
	k.search = search{}
}

// scoutNext prefers the address at which the leader was last seen. Those of other nodes are left out.
func (k *keeper) scoutNext(d *directory) {
	d.collect()
	s, targets := &k.search, d.targets()
	for _, nodeID := range []string{s.leader, ""} {
		if i := slices.IndexFunc(targets, func(t *target) bool { return t.nodeID == nodeID && !s.tried[t] }); i >= 0 {
			s.tried[targets[i]] = true
			s.scout = k.startAttempt(targets[i], nil, s.ended)
			return
		}
	}
	// The first look-up of a name may still bring the leader.
	if !slices.ContainsFunc(d.ways(), func(e *entry) bool { return len(e.targets) == 0 }) {
		k.searched[goal{s.leader, 0}] = now()
	}
	k.stopSearch()
}

// endScout reports whether the scout becomes the session. Otherwise the search continues.
func (k *keeper) endScout(d *directory, a *attempt) bool {
	k.search.scout = nil
	a.to.nodeID = cmp.Or(a.welcome.GetNodeId(), a.to.nodeID)
	isLeader := a.welcome.GetNodeId() == k.search.leader && a.welcome.GetClusterUid() == k.clusterUID
	if !isLeader || a.session.err() != nil {
		a.cancel(errNoResponse)
		k.scoutNext(d)
		return false
	}
	// Two nodes may name each other, and a leader may drop each session. Neither makes the client go back and forth.
	k.searched[k.search.goal] = now()
	return true
}
