package members

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	// RejoinTime is how long a removed node may rejoin with the same key, for example after its
	// data directory was emptied.
	RejoinTime = time.Hour
	// keyQueryInterval limits how often callers with unknown keys can trigger a query of all
	// members.
	keyQueryInterval = time.Second
)

// registrar changes the cluster's roster of keys. It runs on the leader and is safe for concurrent
// use.
type registrar struct {
	ctx       context.Context // canceled when the node closes
	opt       *Options
	raft      *consensus.Server
	peers     *port.Peers
	admission *Admission
	levels    *Levels
	log       *slog.Logger

	mu        sync.Mutex // held from reading the roster until the change is committed
	lastQuery time.Time
}

// keyInventory is every key that the cluster knows of.
type keyInventory struct {
	keys      []meta.Key
	authority bool // some cluster node has the authority's key
}

// localKeys returns this node's part of a keyInventory.
func (r *registrar) localKeys() keyInventory {
	c := keyInventory{keys: append(r.admission.seen.list(), r.raft.Identity().Key), authority: r.opt.Authority != nil}
	if r.opt.Issued != nil {
		for _, cert := range r.opt.Issued() {
			if id, err := port.IdentityOf(cert); err == nil {
				c.keys = append(c.keys, id.Key)
			}
		}
	}
	return c
}

// collectKeys merges the roster with the keys that the reachable members have seen or issued.
func (r *registrar) collectKeys(ctx context.Context) keyInventory {
	ctx, cancel := context.WithTimeout(ctx, port.PeerStatusTimeout)
	defer cancel()

	nodes := r.raft.Nodes()
	replies := make([]*rpc.KeysReply, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		if node.ID == r.raft.ID() {
			continue
		}
		wg.Go(func() { // an unreachable node is asked again when an unlisted key is presented
			replies[i], _ = port.Call(ctx, r.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*rpc.KeysReply, error) {
				return rpc.NewRightsClient(cc).Keys(ctx, &rpc.KeysRequest{})
			})
		})
	}

	wg.Wait()
	c := r.localKeys()
	for _, reply := range replies {
		c.keys, c.authority = append(c.keys, toKeys(reply.GetKeys())...), c.authority || reply.GetAuthority()
	}

	roster := r.Roster()
	c.keys = roster.With(&meta.SetKeys{Keys: unlisted(roster, c.keys)}).Keys()
	return c
}

func (r *registrar) Roster() meta.Roster { return consensus.View(r.raft, (*meta.State).Roster) }

// unlisted returns those of keys that the roster does not list, with the standing that the roster
// implies for them.
func unlisted(roster meta.Roster, keys []meta.Key) (out []meta.Key) {
	for _, k := range keys {
		if k, listed := roster.Find(k); !listed {
			out = append(out, k)
		}
	}
	return out
}

// setLocked commits the effective changes in cmd. It returns rpc.ErrTooOld while a member runs a
// build that is too old.
func (r *registrar) setLocked(ctx context.Context, cmd *meta.SetKeys) error {
	roster := r.Roster()
	cmd.Keys = slices.DeleteFunc(cmd.Keys, func(k meta.Key) bool {
		have, listed := roster.Find(k)
		return listed && have == k
	})

	if len(cmd.Keys) == 0 && len(cmd.Bans) == 0 && (cmd.Leaked == meta.KeyHash{} || roster.Closed(cmd.Leaked)) {
		return nil
	}
	if err := r.levels.RequireEnabled(ctx, LevelLocks); err != nil {
		return err
	}

	_, err := r.raft.Propose(cmd)
	return err
}

// QueryKeys adds the keys that members have seen or issued to the roster, because one of them may
// belong to a current caller.
func (r *registrar) QueryKeys(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.lastQuery) < keyQueryInterval {
		return nil
	}
	defer func() { r.lastQuery = time.Now() }()
	return r.setLocked(ctx, &meta.SetKeys{Keys: r.collectKeys(ctx).keys})
}

// Enrolled adds the key of a machine that has presented a token to the roster.
func (r *registrar) Enrolled(ctx context.Context, k meta.Key) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.Upgraded() {
		return nil // the roster is still open, and the key is listed after its first use
	}
	return r.setLocked(ctx, &meta.SetKeys{Keys: []meta.Key{k}})
}

// LowerKeyStatus lowers the standing of all keys of a bearer to the given one. If the bearer is a
// node and nodes hold the authority's key, it could sign new certificates for itself.
// LowerKeyStatus then closes the roster, after listing all keys known so far.
func (r *registrar) LowerKeyStatus(ctx context.Context, b meta.Subject, to meta.KeyStatus) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	c, now := r.collectKeys(ctx), r.opt.Now().Unix()
	cmd := &meta.SetKeys{Keys: c.keys}
	if b.Role == rights.Node {
		cmd.Leaked = r.leaked(c)
	}

	for i, k := range cmd.Keys {
		if k.Subject == b && k.Standing < to {
			cmd.Keys[i].Standing, cmd.Keys[i].Since = to, now
		}
	}

	if to == meta.Revoked {
		cmd.Bans = []meta.Ban{{Subject: b, Before: now}}
	}
	return r.setLocked(ctx, cmd)
}

// leaked returns the authority whose key a departing node may have, or zero if that key is kept
// offline.
func (r *registrar) leaked(c keyInventory) meta.KeyHash {
	if !c.authority {
		return meta.KeyHash{}
	}
	return r.raft.Identity().Issuer
}

// removed marks the keys of a node that is being removed as meta.Removed.
func (r *registrar) removed(name string) error {
	return r.unlessTooOld(name, r.LowerKeyStatus(r.ctx, meta.Subject{Role: rights.Node, Name: name}, meta.Removed))
}

// Replacing marks a member's other keys as removed before node, with key k, replaces that member.
// Those keys stay valid as long as the name belongs to a member, so a failed admission locks nobody
// out. Because the mark is replicated, joining finds it on any later attempt and under any leader.
func (r *registrar) Replacing(ctx context.Context, node meta.Node, k meta.Key) error {
	if before, _ := r.raft.Node(node.Name); before.ID == "" || before.ID == node.ID {
		return nil
	}
	if err := consensus.View(r.raft, func(s *meta.State) error { return s.CheckMember(node) }); err != nil {
		return err
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	cmd := &meta.SetKeys{Keys: r.collectKeys(ctx).keys}
	for i, o := range cmd.Keys {
		if o.Subject == k.Subject && o.Hash != k.Hash && o.Standing == meta.Accepted {
			cmd.Keys[i].Standing, cmd.Keys[i].Since = meta.Removed, r.opt.Now().Unix()
		}
	}

	return r.unlessTooOld(k.Name, r.setLocked(ctx, cmd))
}

// joining makes k the only valid key of its node, if the node replaces another machine or rejoins
// after its removal.
func (r *registrar) joining(ctx context.Context, k meta.Key) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	removed := slices.ContainsFunc(r.Roster().Keys(), func(o meta.Key) bool { return o.Subject == k.Subject && o.Standing == meta.Removed })
	if !removed {
		return nil
	}

	c := r.collectKeys(ctx)
	cmd := &meta.SetKeys{Keys: c.keys}
	for i, o := range cmd.Keys {
		if o.Hash == k.Hash {
			cmd.Keys[i] = k
		} else if o.Subject == k.Subject && o.Standing != meta.Revoked {
			cmd.Keys[i].Standing, cmd.Keys[i].Since, cmd.Leaked = meta.Revoked, r.opt.Now().Unix(), r.leaked(c)
		}
	}

	return r.unlessTooOld(k.Name, r.setLocked(ctx, cmd))
}

// unlessTooOld turns rpc.ErrTooOld into a warning, so that membership can change during a rolling
// upgrade.
func (r *registrar) unlessTooOld(name string, err error) error {
	if errors.Is(err, rpc.ErrTooOld) {
		r.log.Warn("the certificate of a removed member was not revoked; revoke it when all nodes are upgraded", "name", name, "err", err,
			"to_revoke_it", "weir cluster revoke NAME")
		return nil
	}
	return err
}

// maintain is the registrar's housekeeping. It revokes the keys of removed nodes after RejoinTime,
// lists newly seen keys, and commits the groups' ownership histories.
func (r *registrar) maintain(ctx context.Context) error {
	if !r.Upgraded() || !r.mu.TryLock() {
		return nil
	}
	defer r.mu.Unlock()

	roster := r.Roster()
	cmd := &meta.SetKeys{Keys: unlisted(roster, r.admission.seen.list())}
	for _, k := range roster.Keys() {
		if k.Standing == meta.Removed && r.opt.Now().Sub(time.Unix(k.Since, 0)) > RejoinTime && !r.admission.known(k.Subject) {
			k.Standing = meta.Revoked
			cmd.Keys = append(cmd.Keys, k)
		}
	}

	if err := r.setLocked(ctx, cmd); err != nil {
		return err
	}

	for _, cmd := range consensus.View(r.raft, (*meta.State).UnsavedOwners) {
		if _, err := r.raft.Propose(cmd); err != nil {
			return err
		}
	}

	return nil
}

func (r *registrar) Upgraded() bool { return consensus.View(r.raft, (*meta.State).Level) >= LevelLocks }

// Restore adds the roster of a backup.
func (r *registrar) Restore(ctx context.Context, cmd *meta.SetKeys) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.setLocked(ctx, cmd)
}
