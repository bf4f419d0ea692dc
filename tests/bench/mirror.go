package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/tests/harness"
)

const (
	mirrorName = "QEMU mirror"
	nbdPort    = "10809"

	// mirrorWakes is longer than the 100 ms for which an idle mirror job sleeps without updating
	// its progress.
	mirrorWakes = 200 * time.Millisecond
)

// qemuMirror is a peer that replicates: qemu-storage-daemon exports a file, and mirrors it to
// nbdkit in the background.
type qemuMirror struct {
	source, replica string // paths of the files
	processes       []*process
	monitor         *qmp.Conn
	tunnel          *tunnel // nil if QEMU connects directly
}

// startMirror starts a qemuMirror with empty files in dir. A host's writes are as durable as in
// Weir's mode o.writes. Stopping the server fails if the replica differs from the source.
func startMirror(ctx context.Context, o options, dir string) (*process, error) {
	m := &qemuMirror{source: filepath.Join(dir, "mirror-source.raw"), replica: filepath.Join(dir, "mirror-replica.raw")}
	uri, err := m.start(ctx, o)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start %s: %w", mirrorName, err), m.stop())
	}
	stop := func() error { return errors.Join(m.compare(ctx), m.stop()) }
	return &process{name: mirrorName, uri: uri, pid: m.sourcePID(), settle: m.settle, stop: stop}, nil
}

func (m *qemuMirror) start(ctx context.Context, o options) (uri string, err error) {
	if err := errors.Join(createSparse(m.source, o.export), createSparse(m.replica, o.export)); err != nil {
		return "", err
	}
	replicaAddr, err := m.serveReplica(ctx, nil)
	if err != nil {
		return "", err
	}
	return m.serveSource(ctx, o, replicaAddr, "none") // both files are empty, so only new writes need copying
}

// sourcePID returns the ID of QEMU's process, which is started last.
func (m *qemuMirror) sourcePID() int { return m.processes[len(m.processes)-1].pid }

func (m *qemuMirror) stop() error {
	if m.monitor != nil {
		m.monitor.Close()
	}
	err := stopAll(m.processes)
	if m.tunnel != nil {
		m.tunnel.stop()
	}
	return err
}

// serveReplica exports the replica across the link of the network, or on loopback if network is
// nil.
func (m *qemuMirror) serveReplica(ctx context.Context, network *harness.Network) (addr string, err error) {
	if network == nil {
		port, err := m.serve(ctx, func(port string) []string { return nbdkit(port, "file", m.replica) })
		return net.JoinHostPort("127.0.0.1", port), err
	}

	host := network.Address(secondaryMachine)
	addr = net.JoinHostPort(host, nbdPort)
	argv := network.On(secondaryMachine, "nbdkit", "--foreground", "--ipaddr="+host, "--port="+nbdPort, "file", m.replica)
	p, err := startProcess(ctx, mirrorName, addr, argv...)
	if err != nil {
		return "", err
	}

	m.processes = append(m.processes, p)
	return addr, nil
}

// serveReplicaThroughTunnel is like serveReplica, but returns the address of a tunnel.
func (m *qemuMirror) serveReplicaThroughTunnel(ctx context.Context, network *harness.Network) (addr string, err error) {
	server, err := m.serveReplica(ctx, nil) // only the tunnel crosses the link
	if err != nil {
		return "", err
	}

	m.tunnel, err = startTunnel(network, server)
	if err != nil {
		return "", err
	}
	return net.JoinHostPort("127.0.0.1", m.tunnel.port), nil
}

// serveSource exports the source, and starts the mirror job in QEMU's mode sync.
func (m *qemuMirror) serveSource(ctx context.Context, o options, replicaAddr, sync string) (uri string, err error) {
	host, replicaPort, err := net.SplitHostPort(replicaAddr)
	if err != nil {
		return "", err
	}

	socket := m.source + ".qmp"
	server := "server.type=inet,server.host=" + host + ",server.port=" + replicaPort
	port, err := m.serve(ctx, func(port string) []string {
		return []string{"qemu-storage-daemon",
			"--chardev", "socket,id=qmp,server=on,wait=off,path=" + socket, "--monitor", "chardev=qmp",
			"--blockdev", "driver=file,node-name=source,discard=unmap,filename=" + m.source,
			"--blockdev", "driver=nbd,node-name=replica,discard=unmap," + server,
			"--nbd-server", "addr.type=inet,addr.host=127.0.0.1,addr.port=" + port,
			"--export", fmt.Sprint("type=nbd,id=v,name=v,node-name=source,writable=on,writethrough=", o.writes == "stable")}
	})
	if err != nil {
		return "", err
	}
	if m.monitor, err = qmp.Dial(ctx, socket); err != nil {
		return "", err
	}

	// With the default granularity, QEMU would copy 64 KiB for each small write.
	err = m.monitor.Run(ctx, "blockdev-mirror", qmp.Args{
		"job-id":      "mirror",
		"device":      "source",
		"target":      "replica",
		"sync":        sync,
		"copy-mode":   "background",
		"granularity": 4096,
	}, nil)
	if err != nil {
		return "", err
	}
	return "nbd://" + net.JoinHostPort("127.0.0.1", port) + "/v", nil
}

// serve starts a process that listens on a free port, and returns the port.
func (m *qemuMirror) serve(ctx context.Context, argv func(port string) []string) (string, error) {
	addr, port, err := freePort()
	if err != nil {
		return "", err
	}
	p, err := startProcess(ctx, mirrorName, addr, argv(port)...)
	if err != nil {
		return "", err
	}
	m.processes = append(m.processes, p)
	return port, nil
}

// settle waits until the mirror has caught up. It then syncs the replica, which QEMU does not do,
// so that its dirty pages do not slow down the next run.
func (m *qemuMirror) settle(ctx context.Context) error {
	if err := m.await(ctx, func(job mirrorJob) bool { return job.Ready && job.Offset == job.Len }); err != nil {
		return err
	}
	_, err := harness.Run(ctx, "sync", m.replica)
	return err
}

// mirrorJob is QEMU's report of the job's progress.
type mirrorJob struct {
	Ready       bool
	Offset, Len int64
}

// await polls the job until it has reached a state. The monitor remains usable after ctx has ended.
func (m *qemuMirror) await(ctx context.Context, reached func(mirrorJob) bool) error {
	for pause := mirrorWakes; ; pause = settlePoll {
		if err := sleep(ctx, pause); err != nil {
			return err
		}

		var jobs []mirrorJob
		if err := m.monitor.Run(context.WithoutCancel(ctx), "query-block-jobs", nil, &jobs); err != nil {
			return err
		}
		if len(jobs) != 1 {
			return errors.New("QEMU's mirror job has failed")
		}
		if reached(jobs[0]) {
			return nil
		}
	}
}

// compare returns an error unless the replica equals the source once the mirror has caught up.
func (m *qemuMirror) compare(ctx context.Context) error {
	if err := m.settle(ctx); err != nil {
		return err
	}
	_, err := harness.Run(ctx, "qemu-img", "compare", "-U", "-f", "raw", "-F", "raw", m.source, m.replica)
	return err
}

// createSparse creates a file that consists of a hole of size bytes.
func createSparse(path string, size int64) error {
	if err := os.WriteFile(path, nil, 0o644); err != nil {
		return err
	}
	return os.Truncate(path, size)
}
