package store

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/meta"
)

func TestClaimsKeepOtherGatewaysOut(t *testing.T) {
	group := func(n byte) ident.GroupID { return ident.GroupID{UUID: ident.UUID{n}} }
	open := func(n byte, gateway string) meta.Command {
		return &meta.OpenSession{Group: group(n), Gateway: ident.UUID{gateway[0]}, GatewayName: gateway, Takeover: true}
	}

	state := meta.New()
	apply := func(commands ...meta.Command) {
		for _, cmd := range commands {
			if err := state.Apply(1, meta.Encode(cmd)).Err; err != nil {
				t.Fatal(err)
			}
		}
	}

	apply(&meta.Init{Cluster: ident.ClusterID{UUID: ident.UUID{1}}, Replicas: 1}, &meta.SetNode{Node: meta.Node{
		Name:    "n",
		ID:      "n/1",
		Address: "n:1",
	}},
		open(1, "a"), open(2, "a"), open(3, "b"), open(4, "c"), open(5, "a"))

	dir := t.TempDir()
	claims := &Claims{dir: filepath.Join(dir, "claims"), read: func(look func(*meta.State)) { look(state) }}

	spec := func(n byte, place string) disk.Spec {
		if filepath.IsAbs(place) {
			return disk.Spec{Group: group(n), Kind: disk.Raw, Place: place}
		}
		return disk.Spec{Group: group(n), Kind: disk.NBD, Place: place}
	}

	image, purged, removed := dir+"/a.img", dir+"/purged.img", dir+"/removed.img"
	for place, n := range map[string]byte{image: 1, purged: 5, removed: 1} {
		if err := errors.Join(os.WriteFile(place, []byte("data"), 0o600), claims.Record(spec(n, place))); err != nil {
			t.Fatal(err)
		}
	}

	if err := errors.Join(claims.Record(spec(1, "nbd://san.example/a")), os.Remove(removed), os.Symlink(dir, dir+"/alias")); err != nil {
		t.Fatal(err)
	}

	apply(open(1, "c"), &meta.DeleteGroup{Group: group(5), Term: 1})

	for _, c := range []struct {
		name    string
		group   byte
		place   string
		allowed bool
	}{
		{"the same group after a takeover", 1, image, true},
		{"another group of the first gateway", 2, image, true},
		{"another group of the gateway that took over", 4, image, true},
		{"another gateway", 3, image, false},
		{"another gateway, through a link", 3, dir + "/alias/a.img", false},
		{"another gateway, after the group was deleted", 3, purged, false},
		{"the same gateway, after the group was deleted", 2, purged, true},
		{"another gateway, after the file was removed", 3, removed, true},
		{"another gateway's export", 3, "nbd://san.example:10809/a", false},
		{"a free export", 3, "nbd://san.example/b", true},
	} {
		if err := claims.Check(spec(c.group, c.place), true); c.allowed && err != nil || !c.allowed && !errors.Is(err, disk.ErrPlace) {
			t.Errorf("%s: %v, want allowed %v", c.name, err, c.allowed)
		}
	}
}
