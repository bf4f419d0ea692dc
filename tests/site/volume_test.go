package site

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
)

const chapUser = "alice"

// volume is the model of an attached volume. Its hosts are QEMU's iSCSI and NBD clients.
type volume struct {
	*san
	name, group string
	content     cells
	shared      bool
	hadDisk     bool   // it has had a standby disk
	secret      string // empty if hosts use NBD
	oldSecret   string
	adopted     string // the path of its disk at home
	target      string // the iSCSI name that it had at first
	identifiers string // VPD page 83, as it was at first
}

func initiatorName(host int) string { return fmt.Sprint("iqn.2026-11.example:host", host) }

// addVolume creates a volume at the gateway that serves its group.
func (s *san) addVolume(v *volume, overISCSI bool) {
	v.san = s
	size := []string{fmt.Sprint(len(v.content) * cellBytes)}
	if v.adopted != "" {
		size = []string{"--adopt", v.adopted}
	}

	s.weir(s.serving, append([]string{"volume", "create", v.name, "--group", s.localName(v.group)}, size...)...)
	s.volumes = append(s.volumes, v)
	if !overISCSI {
		s.weir(s.serving, "volume", "access", "set", v.name, "--host", "127.0.0.1")
		return
	}

	v.changeAccess()
	address, err := url.Parse(v.describe().Attach.ISCSI)
	s.must(err)
	v.target = strings.Split(address.Path, "/")[1]
	v.identifiers, err = v.inquire(v.secret)
	s.must(err)
	s.stranger.watch(v)
}

func (v *volume) describe() api.Volume {
	found, err := v.api(v.serving).Volume(v.t.Context(), v.name)
	v.must(err)
	return found
}

// changeAccess sets a new secret, and applies v.shared.
func (v *volume) changeAccess() {
	v.oldSecret = v.secret
	v.secret = fmt.Sprintf("%016x", v.rand.Uint64())
	sharing := map[bool]string{true: "on", false: "off"}[v.shared]
	v.weir(v.serving, "volume", "access", "set", v.name, "--user", chapUser+"="+v.file("secret", []byte(v.secret)),
		"--initiator", initiatorName(1), "--initiator", initiatorName(2), "--sharing", sharing, "--yes")
}

// inquire returns the identifiers that libiscsi reads.
func (v *volume) inquire(secret string) (string, error) {
	address := fmt.Sprintf("iscsi://%s%%%s@%s/%s/0", chapUser, secret, v.portals[v.serving].iscsi, v.target)
	return harness.Run(v.t.Context(), "iscsi-inq", "-i", initiatorName(1), "-e", "1", "-c", "131", address)
}

// options returns the arguments with which QEMU's tools open the volume as the given host.
func (v *volume) options(host int) []string {
	at := v.portals[v.serving]
	if v.secret == "" {
		ip, port, _ := strings.Cut(at.nbd, ":")
		return []string{"--image-opts", fmt.Sprintf("driver=nbd,server.type=inet,server.host=%s,server.port=%s,export=%s", ip, port, v.name)}
	}
	return []string{"--image-opts", fmt.Sprintf("driver=iscsi,transport=tcp,portal=%s,target=%s,lun=0,user=%s,password=%s,initiator-name=%s",
		at.iscsi, v.target, chapUser, v.secret, initiatorName(host))}
}

// session is a qemu-io that has attached a volume.
type session struct {
	*volume
	process *exec.Cmd
	input   io.WriteCloser
	output  *bufio.Reader
}

func (v *volume) tryAttach(host int) (*session, error) {
	process := exec.CommandContext(v.t.Context(), "qemu-io", v.options(host)...)
	input, err := process.StdinPipe()
	v.must(err)
	output, err := process.StdoutPipe()
	v.must(err)
	process.Stderr = process.Stdout
	v.must(process.Start())

	s := &session{volume: v, process: process, input: input, output: bufio.NewReader(output)}
	if text, err := s.untilPrompt(); err != nil {
		return nil, errors.Join(fmt.Errorf("host %d cannot attach %s: %s", host, v.name, text), process.Wait())
	}
	return s, nil
}

func (v *volume) attach(host int) *session {
	v.t.Helper()
	s, err := v.tryAttach(host)
	v.must(err)
	return s
}

func (s *session) untilPrompt() (string, error) { return s.output.ReadString('>') }

// write changes a few cells, and enters them into the model once they are acknowledged.
func (s *session) write() {
	for range 1 + s.rand.IntN(4) {
		cell := s.rand.IntN(len(s.content))
		value := byte(s.rand.Uint32())
		s.writeCell(cell, value)
	}
}

func (s *session) writeCell(cell int, value byte) {
	if reply := s.sendWrite(cell, value); !strings.Contains(reply, "wrote ") {
		s.t.Fatalf("FAILED WRITE to %s at %s: %s", s.name, s.serving, reply)
	}
	s.content[cell] = value
}

// sendWrite returns the reply of qemu-io, and leaves the model unchanged.
func (s *session) sendWrite(cell int, value byte) string {
	_, err := fmt.Fprintf(s.input, "write -P %d %d %d\n", value, cell*cellBytes, cellBytes)
	s.must(err)
	reply, _ := s.untilPrompt()
	return reply
}

func (s *session) detach() {
	s.must(s.input.Close())
	s.must(s.process.Wait())
}

// powerOff ends the host without a logout.
func (s *session) powerOff() {
	s.must(s.process.Process.Kill())
	_ = s.process.Wait()
}

// use lets the volume's hosts write. Those of a shared volume are attached together.
func (v *volume) use() {
	first := v.attach(1)
	first.write()
	if v.shared {
		second := v.attach(2)
		second.write()
		second.detach()
	}
	first.detach()
}

// check compares the volume with the model, as its hosts see it.
func (v *volume) check() {
	v.t.Helper()
	image := v.path("raw")
	v.tool(append(append([]string{"qemu-img", "convert", "-O", "raw"}, v.options(1)...), image)...)
	v.must(v.compare(image))
	v.must(os.Remove(image))

	if v.secret == "" {
		return
	}
	if found, err := v.inquire(v.secret); err != nil || found != v.identifiers {
		v.t.Fatalf("WRONG IDENTIFIERS of %s at %s: %v\n%q\nwant\n%q", v.name, v.serving, err, found, v.identifiers)
	}
	if _, err := v.inquire(v.oldSecret); err == nil {
		v.t.Fatalf("OPEN VOLUME: %s accepts a replaced secret for %s", v.serving, v.name)
	}

	rules, err := v.api(v.serving).Access(v.t.Context(), v.name)
	if err != nil || rules.Sharing != v.shared {
		v.t.Fatalf("WRONG SETTINGS of %s at %s: %+v, %v", v.name, v.serving, rules, err)
	}
}

// checkExclusive tries a second writer, which logs in once before and once after the first write of
// the other host. It is slow, because the gateway waits for the writer to leave.
func (v *volume) checkExclusive() {
	idle := v.attach(2)
	writer := v.attach(1)
	writer.writeCell(0, v.content[0])

	if reply := idle.sendWrite(0, ^v.content[0]); !strings.Contains(reply, "write failed") {
		v.t.Fatalf("TWO WRITERS have written to %s at %s: %s", v.name, v.serving, reply)
	}

	v.must(idle.input.Close())
	_ = idle.process.Wait() // the exit status reports the refused write
	if _, err := v.tryAttach(2); err == nil {
		v.t.Fatalf("TWO WRITERS have attached %s at %s", v.name, v.serving)
	}

	writer.detach()
	v.check()
}

// compare compares a raw image with the model.
func (v *volume) compare(image string) error {
	found, err := cellsOf(v.read(image))
	if err != nil || !bytes.Equal(found, v.content) {
		return errors.Join(fmt.Errorf("WRONG CONTENT of %s in %s:\n%x\nwant\n%x", v.name, image, found, v.content), err)
	}
	return nil
}
