package system

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/memory"
	"github.com/weirstor/weir/target/nbd"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// lateFlush is a device whose flush blocks until answer is closed.
type lateFlush struct {
	target.Device
	asked  context.CancelFunc
	answer chan struct{}
}

func (l lateFlush) Flush() error {
	l.asked()
	<-l.answer
	return nil
}

// An unreachable host loses its sessions within a minute, whatever their state. An idle host keeps
// them.
//
//weir:full-only
func TestDeadHostFreesItsVolumes(t *testing.T) {
	testenv.Need(t, "ip", "nft", "qemu-io", "qemu-img", "nbdsh")
	testenv.NeedRoot(t, "mount file systems")

	machines := []string{"dead", "idle"}
	network := harness.InHub(machines...)
	if network == nil {
		t.Parallel() // it only waits
		inNetwork(t, machines)
		return
	}

	ctx := testContext(t, 5*time.Minute)
	d := start(t, ctx, upSpec(t, "--replication", "off", "--nbd", harness.HubAddress+":10809", "--iscsi", harness.HubAddress+":3260"))

	begin := func(machine string, program ...string) {
		words := network.On(machine, program...)
		cmd := exec.CommandContext(ctx, words[0], words[1:]...)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	}

	idle := []string{"qemu-io", "-f", "raw", "-c", "write 0 4k", "-c", "sleep 300000"}
	busy := []string{"qemu-img", "bench", "-f", "raw", "-c", "100000000", "-d", "8", "-s", "64k"}
	stuck := func(with string) []string {
		return []string{"/usr/bin/python3", "-c", "import nbd, os, sys, time; h = nbd.NBD(); h.connect_uri(sys.argv[1]); h.pwrite(b'x' * (1 << 20), 0); " + with + "; time.sleep(300)"}
	}

	hosts := []struct {
		volume, machine string
		uri             func(*harness.Daemon, string) string
		program         []string
	}{
		{"nbd-lives", "idle", nbdURI, idle}, {"iscsi-lives", "idle", iscsiURI, idle},
		{"nbd-idle", "dead", nbdURI, idle}, {"iscsi-idle", "dead", iscsiURI, idle},
		{"nbd-half-request", "dead", nbdURI, stuck("os.write(h.aio_get_fd(), b'%')")},
		{"nbd-full-window", "dead", nbdURI, stuck("b = [nbd.Buffer(1 << 20) for _ in range(32)]; [h.aio_pread(x, 0) for x in b]")},
		{"nbd-reading", "dead", nbdURI, busy}, {"iscsi-reading", "dead", iscsiURI, busy},
		{"nbd-writing", "dead", nbdURI, append(busy, "-w")}, {"iscsi-writing", "dead", iscsiURI, append(busy, "-w")},
	}

	for _, h := range hosts {
		weir(t, ctx, d, "volume", "create", h.volume, "4M")
		weir(t, ctx, d, "volume", "access", "set", h.volume, "--user", "", "--host", "all")
	}

	flushing, asked := context.WithCancel(ctx)
	late := lateFlush{memory.New(deviceBytes, 512), asked, make(chan struct{})}
	bare, _ := exports{"v": {Device: late}}.serve(t, nbd.Options{})

	l, err := net.Listen("tcp", harness.HubAddress+":0")
	if err != nil {
		t.Fatal(err)
	}

	go func() { _ = bare.Serve(l) }() // until the server is closed
	begin("dead", append(stuck("h.flush()"), "nbd://"+l.Addr().String()+"/v")...)
	<-flushing.Done()
	answer := sync.OnceFunc(func() { close(late.answer) })
	defer answer()

	for _, h := range hosts {
		begin(h.machine, append(h.program, h.uri(d, h.volume))...)
	}

	attached := func() map[string]string {
		list, err := d.Client.Sessions(ctx)
		if err != nil {
			t.Fatal(err)
		}

		sessions := map[string]string{}
		for _, s := range list {
			if s.WrittenBytes+s.ReadBytes > 0 {
				sessions[s.Volume] = s.ID
			}
		}

		if len(bare.Sessions()) > 0 {
			sessions["nbd-late-answer"] = "bare"
		}
		return sessions
	}

	var held map[string]string
	testenv.Eventually(t, "all hosts work", func() error {
		if held = attached(); len(held) <= len(hosts) {
			return fmt.Errorf("only %v", held)
		}
		return nil
	})

	if err := network.Cut(ctx, "dead", harness.HubAddress); err != nil {
		t.Fatal(err)
	}
	defer time.AfterFunc(25*time.Second, answer).Stop()

	for died := time.Now(); len(held) > 2 && time.Since(died) < time.Minute; time.Sleep(250 * time.Millisecond) {
		now := attached()
		for volume, id := range held {
			if now[volume] != id {
				t.Logf("%s is free after %.0f s", volume, time.Since(died).Seconds())
				delete(held, volume)
			}
		}
	}

	if left := slices.Sorted(maps.Keys(held)); !slices.Equal(left, []string{"iscsi-lives", "nbd-lives"}) {
		t.Errorf("still attached: %v", left)
	}

	for _, u := range []string{nbdURI(d, "iscsi-writing"), iscsiURI(d, "nbd-writing")} {
		run(t, ctx, "qemu-io", "-f", "raw", "-c", "write 0 4k", u)
	}
}
