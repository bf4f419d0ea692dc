package replicate

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/fair"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/stages"
)

const slowLinkRate = 20e6 / 8 // bytes per second

// slowSocket is a connection over a simulated link, which the connections share equally.
type slowSocket struct {
	net.Conn
	link chan struct{}
	sent atomic.Int64
}

func (s *slowSocket) Write(p []byte) (int, error) {
	for left := len(p); left > 0; left -= 16 << 10 {
		n := min(left, 16<<10)
		s.link <- struct{}{}
		time.Sleep(time.Duration(n) * time.Second / slowLinkRate)
		<-s.link
		s.sent.Add(int64(n))
	}
	return len(p), nil
}

// uploader is a group that passes epochs through the queues of a Pool and a slowSocket.
type uploader struct {
	Provider
	weight             int
	important, limited bool
	perSecond          uint32 // bytes of each second's epoch; 0: the group has an endless backlog

	socket  slowSocket
	writing chan struct{}   // has an element while an upload writes to the socket
	conn    func() net.Conn // the socket, scheduled as important or as bulk data
	slowest time.Duration   // from the seal of an epoch until it is uploaded
}

var writeBuffer [256 << 10]byte

func (u *uploader) PutPack(ctx context.Context, _ ident.GroupID, _ uint64, p pack.Pack) error {
	for left := int(p.Size); left > 0 && ctx.Err() == nil; left -= len(writeBuffer) {
		u.writing <- struct{}{}
		_, _ = u.conn().Write(writeBuffer[:min(left, len(writeBuffer))]) // never fails
		<-u.writing
	}
	return ctx.Err()
}

func (u *uploader) run(ctx context.Context, pool *Pool, order *fair.Link, packBytes uint32) {
	s := &Shipper{share: newShare(Options{Pool: pool, Limited: func() bool { return u.limited }}, stages.NewMeter(time.Now))}
	for _, f := range s.share.all() {
		f.SetWeight(u.weight)
	}

	s.share.setImportant(u.important)
	u.writing = make(chan struct{}, 1)
	conns := map[bool]net.Conn{
		true:  order.Wrap(&u.socket, true, s.share.limited),
		false: order.Wrap(&u.socket, false, s.share.limited),
	}
	u.conn = func() net.Conn { return conns[s.Priority().Favoured] }

	piece := func(out *outbox, size uint32) error {
		free, err := s.share.buffers.Take(ctx, int64(size), false)
		if err != nil {
			return err
		}
		defer free()
		return out.put(pack.Pack{Ref: pack.Ref{Size: size}})
	}

	for sealed := time.Now(); ctx.Err() == nil; sealed = sealed.Add(time.Second) {
		time.Sleep(time.Until(sealed))
		out := newOutbox(ctx, u, ident.GroupID{}, 1, nil, s.share)
		for u.perSecond == 0 && piece(out, packBytes) == nil {
		}
		_ = piece(out, u.perSecond) // fails only at the end of the test
		_, _ = out.wait()
		u.slowest = max(u.slowest, time.Since(sealed))
	}
}

// shareLink runs groups for a simulated minute, and returns the fraction of the link that each has
// used.
func shareLink(t *testing.T, packBytes uint32, groups ...*uploader) (used []float64) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		pool, link := NewPool(PoolOptions{MemoryBytes: poolBytesMin}), make(chan struct{}, 1)
		var order fair.Link
		var all sync.WaitGroup
		for _, u := range groups {
			u.socket.link = link
			all.Go(func() { u.run(ctx, pool, &order, packBytes) })
			synctest.Wait()
		}

		<-ctx.Done()
		for _, u := range groups {
			used = append(used, float64(u.socket.sent.Load())/60/slowLinkRate)
		}

		all.Wait()
	})

	return used
}

func TestDatabaseOvertakesFirstCopies(t *testing.T) {
	for _, tags := range []bool{true, false} {
		var groups []*uploader
		for range 8 {
			groups = append(groups, &uploader{weight: 100})
		}

		database, total := &uploader{weight: 100, important: tags, perSecond: 833e3}, 0.0
		for _, used := range shareLink(t, pack.MaxBytes, append(groups, database)...) {
			total += used
		}

		t.Logf("with tags %v: the slowest epoch took %v, and %.3f of the link was used", tags, database.slowest, total)
		if (database.slowest < time.Second) != tags || total < 0.95 {
			t.Error("the link must be full, and only the tags must keep the database from falling behind")
		}
	}
}

// Two groups have an endless backlog. The first is important and has the weight 100. Three times that
// weight gets 0.64 to 0.66 of this link, depending on the order in which the goroutines run.
func TestImportanceKeepsWeightsAndLimits(t *testing.T) {
	for name, c := range map[string]struct {
		firstLimited bool
		second       *uploader
		low, high    float64 // the second group's share of the link
	}{
		"bulk data does not starve":         {false, &uploader{weight: 100}, 0.08, 0.2},
		"bulk data with a higher weight":    {false, &uploader{weight: 300}, 0.6, 0.8},
		"important with a higher weight":    {false, &uploader{weight: 300, important: true}, 0.6, 0.8},
		"bulk data with its own limit":      {false, &uploader{weight: 100, limited: true}, 0.45, 0.55},
		"the first group has its own limit": {true, &uploader{weight: 100}, 0.45, 0.55},
	} {
		used := shareLink(t, 512<<10, c.second, &uploader{weight: 100, important: true, limited: c.firstLimited})
		if used[0] < c.low || used[0] > c.high {
			t.Errorf("%s: it got %.2f of the link, want %v to %v", name, used[0], c.low, c.high)
		}
	}
}

// Epochs of real writes get their importance from the tags. The results of packaging then calibrate
// the tags and the estimate.
func TestTagsFollowPackaging(t *testing.T) {
	const size = 4 << 20
	r := newRig(t)
	v, content := r.volume("v", size), make([]byte, size)
	r.start()
	r.commit()

	random := rand.NewChaCha8([32]byte{})
	epoch := func(writeBytes, changedPerBlock int) (expected, sent int64, isImportant bool) {
		for off := 0; off < size; off += 4096 {
			_, _ = random.Read(content[off+100:][:changedPerBlock]) // never fails
		}

		for off := 0; off < size; off += writeBytes {
			if err := v.WriteAt(content[off:][:writeBytes], int64(off), false); err != nil {
				t.Fatal(err)
			}
		}

		extents, _, err := v.Uncommitted(0, size)
		if err != nil {
			t.Fatal(err)
		}

		expected, before := r.group.Pending().Expected, r.ship.Status().PackBytes
		r.commit()
		return expected, int64(r.ship.Status().PackBytes - before), important([]intercept.EpochVolume{{Extents: extents}})
	}

	if err := v.SetCached(true); err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		name                        string
		epochs, writeBytes, changed int
		important                   bool
	}{
		{"a new file", 1, 1 << 20, 3990, false},
		{"small changes in long writes", 3, 1 << 20, 40, true},
		{"new content in short writes", 3, 8 << 10, 3990, true},
	} {
		for range c.epochs - 1 {
			epoch(c.writeBytes, c.changed)
		}
		expected, sent, isImportant := epoch(c.writeBytes, c.changed)
		if isImportant != c.important || 2*expected > 3*sent || 2*sent > 3*expected {
			t.Errorf("%s: important is %v; %d bytes were expected and %d sent", c.name, isImportant, expected, sent)
		}
	}

	if r.group.Pending().Expected != 0 || v.Stats().Tags[classify.SmallData].Bytes < size {
		t.Errorf("after the last commit: %+v, %+v", r.group.Pending(), v.Stats())
	}

	r.same(v)
}
