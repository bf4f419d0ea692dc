package intercept

import (
	"fmt"
	"slices"
	"testing"
)

// outage is a group whose volume v is committed, and whose later epochs are destaged without a
// commit.
type outage struct {
	*follower
	group *Group
}

func (o *outage) write(name string, off int64, n int) {
	mustWrite(o.t, volume(o.t, o.group, name), off, fill(byte(1+off%251), n))
}

func (o *outage) grow(size int64) {
	if err := volume(o.t, o.group, "v").Resize(size); err != nil {
		o.t.Fatal(err)
	}
}

func (o *outage) discard(name string) {
	v := volume(o.t, o.group, name)
	if err := v.Trim(0, v.Size(), false); err != nil {
		o.t.Fatal(err)
	}
}

func (o *outage) destage(point string) { awaitDestaged(o.t, o.group, seal(o.t, o.group, point)) }

// ship commits one epoch, after checking that Uncommitted covers everything that the follower
// lacks.
func (o *outage) ship() {
	for _, v := range o.group.Volumes() {
		have, now := make([]byte, v.Size()), contentOf(o.t, v)
		copy(have, o.content[v.Name()])
		list, _, err := v.Uncommitted(0, v.Size())
		for _, x := range list {
			copy(have[x.Off:x.Off+x.Len], now[x.Off:])
		}
		if err != nil || !slices.Equal(have, now) {
			o.t.Errorf("volume %s has changed outside of what is uncommitted, %v: %v", v.Name(), list, err)
		}
	}

	e := next(o.t, o.group)
	o.take(e)
	commit(o.t, o.group, e)
}

// A volume, or the end of one, that did not exist at the last commit is in no shadow of that
// commit. It must still be sent.
//
//weir:race-soak-only
func TestOverflowOfWhatIsNew(t *testing.T) {
	const size = 8<<10 + 512 // with a short last block
	for name, story := range map[string]func(*outage){
		"grown":                  func(o *outage) { o.grow(64 << 10); o.write("v", 32<<10, 5000) },
		"grown within its block": func(o *outage) { o.grow(size + 512); o.write("v", size, 512) },
		"grown between points": func(o *outage) {
			for i := int64(1); i < 4; i++ {
				o.grow((i + 1) * size)
				o.write("v", i*size, size)
				o.destage(fmt.Sprint("point", i))
			}
			o.discard("v")
		},
		"created and discarded": func(o *outage) {
			mustCreateVolume(o.t, o.group, "w", 4<<20)
			o.write("w", 1<<20, 9000)
			o.destage("full")
			o.write("w", 0, 512)
			o.destage("fuller")
			o.discard("w")
		},
	} {
		for _, restart := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", restart ", restart), func(t *testing.T) {
				g, fs := memGroup(t)
				o := &outage{&follower{t: t, content: map[string][]byte{}}, g}
				defer func() { closeGroup(t, o.group) }()

				mustCreateVolume(t, g, "v", size)
				o.write("v", 0, size)
				seal(t, g, "")
				o.ship()
				g.SetReplication(false)
				story(o)
				o.destage("")

				if restart {
					closeGroup(t, g)
					g, err := Open(scenarioDir, scenarioOptions(fs))
					if err != nil {
						t.Fatal(err)
					}
					o.group = g
				}

				for o.group.Pending().Overflow {
					o.ship()
				}

				for _, v := range o.group.Volumes() {
					same(t, "what the follower has", o.content[v.Name()], contentOf(t, v))
				}
			})
		}
	}
}
