package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/durabletest"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/replicate/chain"
)

// pointHistory implements the lookup of commits that the State offers with a list of retained
// points.
type pointHistory []*sourcePoint

func (h pointHistory) Commit(number uint64) (*chain.Commit, error) {
	i := slices.IndexFunc(h, func(p *sourcePoint) bool { return p.entry.Number == number })
	if i < 0 {
		return nil, fmt.Errorf("no point %d", number)
	}
	return h[i].entry.Commit, nil
}

func entriesWithHistory(points []*sourcePoint) (out []Entry) {
	history := pointHistory(slices.Clone(points))
	for _, p := range points {
		out = append(out, Entry{Number: p.entry.Number, From: history})
	}
	return out
}

func (j *journaled) journalFiles() (paths []string) {
	dir := j.fs.PathJoin(j.opt.Dir, "journal", j.src.group.String())
	names, err := j.fs.List(dir)
	j.must(err)
	slices.Sort(names)
	for _, name := range names {
		paths = append(paths, j.fs.PathJoin(dir, name))
	}
	return paths
}

func (n *node) readFile(path string) []byte {
	f, err := n.fs.Open(path)
	n.must(err)
	defer f.Close()
	b, err := io.ReadAll(f)
	n.must(err)
	return b
}

// newest returns the point that a user gets for the time of p: the journal's, which it assembles,
// or else nil.
func (j *journaled) newest(p *sourcePoint) *sourcePoint {
	for range len(j.src.points) {
		offered := j.find(p)
		if offered == nil {
			return nil
		}

		_, err := j.tryAssemble(offered)
		if err == nil {
			j.check(offered)
			return offered
		}

		if !errors.Is(err, ErrJournalDamaged) && !errors.Is(err, ErrNotInJournal) {
			j.tb.Fatalf("point %d: %v", offered.entry.Number, err)
		}
	}

	j.tb.Fatal("the journal keeps offering points that it cannot assemble")
	return nil
}

// TestJournalDamageSweep damages each file of the journal in each way. Every point that the journal
// still offers is right, the scrub reports the damage once, and a wrong byte costs only the points
// up to the next stored one (guarantee G43).
func TestJournalDamageSweep(t *testing.T) {
	damages := map[string]func(b []byte) []byte{
		"a wrong byte": func(b []byte) []byte { b[len(b)*2/5] ^= 1; return b },
		"cut":          func(b []byte) []byte { return b[:len(b)*2/5] },
		"garbage":      func(b []byte) []byte { return bytes.Repeat([]byte{0xa5}, len(b)) },
		"missing":      func([]byte) []byte { return nil },
	}

	for name, damage := range damages {
		t.Run(name+" losses", func(t *testing.T) { checkDamagedLosses(t, damage) })

		for file := range 2 {
			for _, scrubFirst := range []bool{false, true} {
				t.Run(fmt.Sprint(name, file, scrubFirst), func(t *testing.T) {
					j := newJournaled(t, vfs.NewMem(), 60, nil)
					for i := range 12 {
						j.src.volumes[0].write(int64(i)*5000, j.src.random(3000))
						j.commit(time.Second)
					}

					all := j.src.points
					j.keep(j.src, all[0], all[8], all[11])
					j.journal.Flush()
					path := j.journalFiles()[file]
					b := damage(j.readFile(path))
					j.must(j.fs.Remove(path))

					if b != nil {
						j.must(durable.WriteFile(j.fs, path, "temporary", b))
					}

					scrub := func() int64 {
						r, err := j.Scrub(context.Background(), 0)
						j.must(err)
						return r.JournalDamaged
					}

					var reported int64
					if scrubFirst {
						reported = scrub()
					}
					if j.newest(all[7]) == all[7] {
						t.Error("the point after the damage was assembled")
					}
					if name == "a wrong byte" && (j.newest(all[2]) != all[2] || j.newest(all[10]) != all[10]) {
						t.Error("the damage has cost more than the points up to the next stored one")
					}
					if reported += scrub(); reported == 0 || scrub() != 0 {
						t.Errorf("the scrubs report %d damaged points, or report them again", reported)
					}

					j.checkEach([]*sourcePoint{all[0], all[8], all[11]})
				})
			}
		}
	}
}

// checkDamagedLosses damages the file of the losses. That costs no point, invents no loss, and does
// not keep a later loss from being saved.
func checkDamagedLosses(t *testing.T, damage func([]byte) []byte) {
	j := newJournaled(t, vfs.NewMem(), 63, nil)
	all := j.history(9)
	j.Delete(j.src.group, 1)
	j.close()

	path := j.fs.PathJoin(j.opt.Dir, "journal", "losses")
	b := damage(j.readFile(path))
	j.must(j.fs.Remove(path))
	if b != nil {
		j.must(durable.WriteFile(j.fs, path, "temporary", b))
	}

	j.open()
	j.keep(j.src, all[8])
	if j.find(all[7]) != all[7] || len(j.lossCauses()) > 0 {
		t.Fatalf("a point is gone, or the losses are %v", j.lossCauses())
	}

	j.journal.Trim(j.src.group, JournalTrim{Unretained: true, Through: 9})
	j.close()
	j.open()
	if causes := j.lossCauses(); len(causes) != 1 {
		t.Errorf("after a further removal, the losses are %v", causes)
	}
}

// TestPowerLossWithAJournal loses power at each operation while points are journaled and one is
// assembled. The stored points stay right, the journal offers only right points, and the remains of
// the assembly are removed.
func TestPowerLossWithAJournal(t *testing.T) {
	rec := durabletest.New(t, 61)
	rec.Stride = 2
	if testing.Short() {
		rec.Stride = 5
	}

	j := newJournaled(t, rec, 61, func(o *Options) { o.Workers = 1 })
	all := j.commits(6)
	j.close()
	j.open()
	j.keep(j.src, all[0], all[5])
	rec.Start()
	j.assemble(all[3])
	j.src.mutate(3)
	last := j.commit(time.Second)
	j.journal.Flush()
	crashes := rec.Stop()
	j.close()

	for _, c := range crashes {
		back := &journaled{src: j.src}
		back.node = newNode(t, c.FS, j.src, func(o *Options) { o.Journal = j.policy })
		back.checkEach([]*sourcePoint{all[0], all[5]})
		back.keep(j.src, all[0], all[5], last)
		back.awaitGone(all[3])
		back.awaitCounts()

		for _, p := range []*sourcePoint{all[2], all[3]} {
			if back.newest(p) != p {
				t.Fatalf("operation %d: the journal has lost point %d, which was durable", c.Op, p.entry.Number)
			}
		}

		back.newest(last)
		back.checkEach([]*sourcePoint{all[0], all[5], last})
		back.close()
	}
}

func TestJournalIsEncrypted(t *testing.T) {
	for _, encrypted := range []bool{false, true} {
		j := newJournaled(t, vfs.NewMem(), 62, func(o *Options) {
			if encrypted {
				o.Keys = keystest.Ring(t, o.FS, "node/keys")
			}
		})

		j.commits(1)
		secret := j.src.random(64 << 10)
		j.src.volumes[0].write(0, secret)
		p := j.commit(time.Second)
		j.commits(2)
		j.assemble(p)

		if visible := bytes.Contains(j.readFile(j.journalFiles()[0]), secret[5000:5032]); visible == encrypted {
			t.Errorf("encrypted: %v, but the content is visible: %v", encrypted, visible)
		}
	}
}

// A point has the machine definition that it was committed with.
func TestJournalKeepsTheMachineDefinition(t *testing.T) {
	j := newJournaled(t, vfs.NewMem(), 63, nil)
	for i := range 8 {
		j.src.mutate(2)
		p := j.src.seal()
		p.entry.Time = journalStart.Add(time.Duration(i) * time.Second).UnixNano()
		p.entry.Machine = fmt.Sprint("version ", i/3)
		j.Advance(p.entry)
	}

	all := j.src.points
	j.keep(j.src, all[7])
	for _, p := range all[1:7] {
		j.assemble(p)
	}
}
