package replica

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/raftstore/replica/internal/cloud"
	"github.com/weirstor/weir/tests/testenv"
)

// withSmallGroups returns a node of p with the given number of groups, each of which makes one object.
func (p *pool) withSmallGroups(src *source, groups int, content func() []byte) (*node, []*sourcePoint) {
	n := p.node(src, 0, unthrottled)
	var points []*sourcePoint
	for range groups {
		points = append(points, n.addCopy(src.sibling(), content(), 0))
	}
	n.awaitIdle()
	return n, points
}

// Three objects are sent at a time, and the next ones do not wait for the calls that follow them.
func TestUploadsOverlap(t *testing.T) {
	const groups = 8
	p, src := newPool(t), newSource(t, 1)
	n, points := p.withSmallGroups(src, groups, func() []byte { return src.random(copyBytes) })

	var objects, catalogues atomic.Int64
	sendObjects, sendCatalogues := make(chan struct{}), make(chan struct{})
	p.mem.Fault(func(call, name string) error {
		proceed := sendCatalogues
		switch {
		case call != "put":
			return nil
		case strings.Contains(name, "/packs/"):
			objects.Add(1)
			proceed = sendObjects
		default:
			catalogues.Add(1)
		}

		select {
		case <-proceed:
		case <-t.Context().Done():
		}
		return nil
	})

	done := make(chan error, 1)
	go func() { done <- n.lift() }()

	for sent := int64(0); sent < groups; sent++ {
		want := min(sent+3, groups)
		testenv.Until(t, "the next object is being sent", func() bool { return objects.Load() >= want })
		if got := objects.Load(); got != want {
			t.Errorf("%d objects have been started when %d are sent, want %d", got, sent, want)
		}
		sendObjects <- struct{}{}
	}

	testenv.Until(t, "all catalogues are being sent", func() bool { return catalogues.Load() == groups })
	close(sendCatalogues)
	n.must(<-done)

	if n.local() != 0 {
		t.Errorf("%d blocks are not in the bucket after the round", n.local())
	}
	for _, point := range points {
		n.check(point)
	}
}

// An object refers to the blocks of the object before it, although that one is still being uploaded
// when it is built.
func TestOverlappingUploadsKeepOneCopy(t *testing.T) {
	p, src := newPool(t), newSource(t, 1)
	content := src.random(copyBytes)
	n, _ := p.withSmallGroups(src, 3, func() []byte { return content })
	p.mem.Fault(func(string, string) error {
		time.Sleep(20 * time.Millisecond)
		return nil
	})

	n.mustLift()
	wantCopies(t, p.objectBytes(), 1)
}

// Once the cluster has refused an object, a round leaves only one orphan of a group in the bucket.
func TestFailingUploadsDoNotOverlap(t *testing.T) {
	p, src := newPool(t), newSource(t, 1)
	n := p.node(src, 0, unthrottled)
	point := n.addCopy(src, src.random(14<<20), 0)
	n.awaitIdle()

	p.deny = errors.New("no quorum")
	uploader := cloud.NewUploader(n.bucket, n.groups, n.deleter)
	for round := range 2 {
		before := len(p.mem.Names("/packs/"))
		err := uploader.Round(t.Context(), time.Now())
		orphans := len(p.mem.Names("/packs/")) - before
		if !errors.Is(err, p.deny) || (round > 0 && orphans != 1) {
			t.Errorf("round %d: %d orphans, %v", round, orphans, err)
		}
		p.mem.Fault(func(string, string) error {
			time.Sleep(100 * time.Millisecond)
			return nil
		})
	}

	p.deny = nil
	n.must(uploader.Round(t.Context(), time.Now()))
	if n.check(point); n.local() != 0 {
		t.Errorf("%d blocks are not in the bucket", n.local())
	}
}
