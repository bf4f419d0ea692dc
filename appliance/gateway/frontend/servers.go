package frontend

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"weak"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/gateway/targetname"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/nbd"
)

// Servers are the NBD server and the iSCSI target, through which hosts reach the volumes of a
// gateway or the clones of a provider node.
type Servers struct {
	proc   *daemon.Process
	groups *group.Set
	clones Clones

	admission *admission
	nbd       *nbd.Server   // nil if turned off
	iscsi     *iscsi.Server // nil if turned off
	listening []*listening
	unflushed unflushedSessions
}

// Clones provides the devices of the clones that hosts can attach.
type Clones interface {
	CloneDevice(volume, name string) (target.Device, error)
	CloneDevices() []*clone.Device
	ReadOnly(export string) bool
}

// New returns servers that do not listen until StartForVolumes or StartForClones.
func New(p *daemon.Process, groups *group.Set, set Clones) *Servers {
	return &Servers{proc: p, groups: groups, clones: set}
}

// StartForVolumes opens the frontends of a gateway that are configured.
func (s *Servers) StartForVolumes(of *group.Shared) error {
	s.admit(of.Access)
	s.admission.shared = of

	ports, err := s.listen("", "", s.proc.Config.NBD, s.proc.Config.ISCSI)
	if err != nil {
		return err
	}

	s.upgradeVolumeRules(of, ports)
	if err := s.startNBD(s.VolumeExports(), "NBD server", ports.nbd); err != nil {
		return errors.Join(err, daemon.CloseAll(ports.iscsi))
	}
	s.startISCSI(of, ports.iscsi)

	s.WarnExposed()
	s.proc.Closers.Every("checks of the sessions", sessionCheckInterval, func(context.Context) {
		_ = of.Access.SaveAttachments() // it reports a failure itself
		s.CheckFlushes(time.Now())
	})

	return nil
}

// VolumeExports returns the volumes, points and clones of a gateway as NBD exports.
func (s *Servers) VolumeExports() nbd.Exports { return exports{devices{s.groups, s.clones}} }

// VolumeTargets returns the volumes, points and clones of a gateway as iSCSI targets.
func (s *Servers) VolumeTargets() iscsi.Targets {
	t := &targets{devices: devices{s.groups, s.clones}, access: s.admission.table}
	t.mu.points = make(map[string]weak.Pointer[pointdev.Device])
	return t
}

func (s *Servers) admit(rules *access.Table) {
	s.admission = &admission{
		proc:         s.proc,
		groups:       s.groups,
		clones:       s.clones,
		table:        rules,
		ownerLookups: newOwnerLookups(),
	}
}

// DuplicateInitiators returns a message for each initiator name that several machines use, keyed by
// name and volume.
func (s *Servers) DuplicateInitiators(now time.Time) map[string]string {
	return s.admission.duplicates.current(s.admission, now)
}

// DropSessions ends the sessions of a volume, and refuses new ones with the reason why until reopen
// is called. The caller must call reopen even after an error.
func (s *Servers) DropSessions(ctx context.Context, v *intercept.Volume, why string) (reopen func(), err error) {
	id, table := v.ID().UUID, s.admission.table
	if err = table.Close(ctx, id, why); err == nil && s.iscsi != nil {
		s.iscsi.Drop(targetname.IQN(v.Name(), id)) // also drops SCSI reservations
	}
	return func() { table.Reopen(id) }, err
}

// ports are the listeners of both frontends.
type ports struct{ nbd, iscsi []net.Listener }

// listen opens the configured addresses, without accepting clients yet. prefix and suffix complete
// the name and the title for Process.Listeners.
func (s *Servers) listen(prefix, suffix, nbdAt, iscsiAt string) (p ports, err error) {
	if p.nbd, err = s.proc.Listeners(prefix+"nbd", "NBD server"+suffix, nbdAt); err != nil {
		return p, err
	}
	if p.iscsi, err = s.proc.Listeners(prefix+"iscsi", "iSCSI target"+suffix, iscsiAt); err != nil {
		return p, errors.Join(err, daemon.CloseAll(p.nbd))
	}
	return p, nil
}

// startNBD runs the NBD server on the listeners, or closes them if it fails.
func (s *Servers) startNBD(e nbd.Exports, title string, list []net.Listener) (err error) {
	if len(list) == 0 {
		return nil
	}

	opt := nbd.Options{
		TotalBytes:  s.proc.Memory.NBD,
		Logger:      s.proc.Log.With("component", "nbd"),
		Authorize:   s.admission.authorize,
		Attach:      s.admission.attachNBD,
		BeforeReply: s.proc.BeforeReply,
	}

	if opt.TLSMode, opt.TLS, err = s.nbdTLS(list); err != nil {
		return errors.Join(err, daemon.CloseAll(list))
	}

	s.nbd = nbd.NewServer(e, opt)
	s.serve(title, list, s.nbd)

	s.proc.SetAddresses(func(at *api.Addresses) {
		at.NBD, at.NBDListeners = addressesOf(list)
		at.NBDTLS = opt.TLSMode.String()
		at.NBDCertified = s.proc.Config.NBDTLS == "require" && s.proc.VerifiesTLSClients()
	})

	return nil
}

func (s *Servers) startISCSI(of *group.Shared, list []net.Listener) {
	if len(list) == 0 {
		return
	}

	first, all := addressesOf(list)

	s.iscsi = iscsi.NewServer(s.VolumeTargets(), iscsi.Options{
		Logger:              s.proc.Log.With("component", "iscsi"),
		Attach:              s.AttachISCSI,
		Reservations:        of.Reservations,
		Modes:               modeStore{of.File, s.groups},
		MemoryTotal:         s.proc.Memory.ISCSI,
		PortalAddress:       advertisedPortals(s.proc.Config),
		Portals:             s.portalsOf(list),
		SaveAllReservations: s.proc.InPair,
		BeforeReply:         s.proc.BeforeReply,
		Denied:              s.admission.deniedISCSI,
		SeesHidden:          privileged,
	})

	s.serve("iSCSI target", list, s.iscsi)
	s.proc.SetAddresses(func(at *api.Addresses) {
		at.ISCSI, at.ISCSIListeners = first, all
		if portals := advertisedPortals(s.proc.Config); portals != "" {
			at.ISCSI, _, _ = strings.Cut(portals, ",")
		}
	})
}

// SaveReservations brings the stored SCSI reservations up to date after the gateway has entered or
// left a pair.
func (s *Servers) SaveReservations() error {
	if s.iscsi == nil {
		return nil
	}
	return s.iscsi.SaveReservations()
}

// portalsOf returns the portals that discovery lists in addition to the one that was asked: those
// with a specific address. A pair lists none, because they do not move in a takeover.
func (s *Servers) portalsOf(list []net.Listener) []string {
	if s.proc.InPair() {
		return nil
	}
	var out []string
	for _, l := range list {
		if t, ok := l.Addr().(*net.TCPAddr); ok && !t.IP.IsUnspecified() {
			out = append(out, t.String())
		}
	}
	return out
}

// addressesOf returns the first TCP address of list, and all addresses.
func addressesOf(list []net.Listener) (first, joined string) {
	var all []string
	for _, l := range list {
		if l.Addr().Network() == "unix" {
			all = append(all, "unix:"+l.Addr().String())
			continue
		}
		all = append(all, l.Addr().String())
		if first == "" {
			first = l.Addr().String()
		}
	}

	return first, strings.Join(all, ",")
}

// frontend is a server of either protocol.
type frontend interface {
	Serve(net.Listener) error
	Close() error
}

// serve runs a server on all of its listeners. If the server ends unexpectedly, the role shuts
// down.
func (s *Servers) serve(name string, list []net.Listener, d frontend) {
	s.listening = append(s.listening, &listening{name: name, server: d, list: list})

	closing := make(chan struct{})
	joined := make(chan struct{}, len(list))
	for _, l := range list {
		go func() {
			defer func() { joined <- struct{}{} }()
			err := d.Serve(l)
			select {
			case <-closing:
			default:
				s.proc.Fail(fmt.Errorf("%s at %s has ended: %w", name, l.Addr(), errors.Join(err)))
			}
		}()
	}

	s.proc.Closers.Add(name, func() error {
		close(closing)
		err := d.Close()
		for range list {
			<-joined
		}
		return err
	})
}

// nbdTLS returns the TLS mode and configuration of the NBD server.
func (s *Servers) nbdTLS(list []net.Listener) (nbd.TLSMode, *tls.Config, error) {
	mode, err := nbd.ParseTLSMode(s.proc.Config.NBDTLS)
	if err != nil || mode == nbd.TLSOff {
		return mode, nil, err
	}

	var names []string
	for _, l := range list {
		for _, n := range s.proc.WebNames(l.Addr()) {
			if !slices.Contains(names, n) {
				names = append(names, n)
			}
		}
	}

	d, err := s.openNBDTLS(names)
	if err != nil {
		return mode, nil, err
	}
	return mode, &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: d.Current}, nil
}

// modeStore stores in DATA/gateway.json the SCSI mode pages that initiators have set on volumes. It
// stores nothing for points.
type modeStore struct {
	file   *group.Stored[group.GatewayFile]
	groups *group.Set
}

// Load implements scsi.Store.
func (k modeStore) Load(id [16]byte) ([]byte, error) { return k.file.Get().Modes[id], nil }

// Save implements scsi.Store.
func (k modeStore) Save(id [16]byte, record []byte) error {
	for _, v := range k.groups.Volumes() {
		if v.ID().UUID == ident.UUID(id) {
			return k.file.Change(func(f *group.GatewayFile) { f.Modes = group.With(f.Modes, id, json.RawMessage(record)) })
		}
	}
	return nil
}

// openNBDTLS loads the configured certificates, or creates a self-signed one for names if none is
// configured.
func (s *Servers) openNBDTLS(names []string) (*daemon.ServerTLS, error) {
	d := &daemon.ServerTLS{
		Service: "NBD server",
		Cert:    s.proc.Config.NBDTLSCert,
		Key:     s.proc.Config.NBDTLSKey,
		Clients: s.proc.Config.NBDTLSClients,
	}

	d.Failed = func(err error) {
		s.proc.Event("warning", "nbd.tls", "the NBD server keeps its current certificates: "+err.Error())
	}

	if d.Cert == "" {
		dir := filepath.Join(s.proc.Config.Data, "nbd-tls")
		w, err := certs.OpenNBD(s.proc.Files, dir, names, time.Now())
		if err != nil {
			return nil, err
		}
		d.Cert, d.Key = certs.WebFiles(dir)
		s.proc.Log.Info("the NBD server uses a self-signed certificate", "file", d.Cert, "certificate sha256", w.Fingerprint)
	}

	return d, d.Open()
}

// advertisedPortals are the configured iSCSI portals without wildcards.
func advertisedPortals(cfg config.Config) string {
	return strings.Join(slices.DeleteFunc(strings.Split(cfg.ISCSIPortals, ","), config.Wildcard), ",")
}

// exposedWarningsMax is the maximum number of unrestricted volumes that WarnExposed names
// individually.
const exposedWarningsMax = 5

// WarnExposed warns about the volumes, or at a provider node the clones, that any other machine may
// attach.
func (s *Servers) WarnExposed() {
	open := 0
	look := func(name string, id ident.UUID) {
		if text, action := api.Exposure(name, s.describeRules(name, s.admission.table.Rules(id)), s.proc.Addresses()); text != "" {
			if open++; open <= exposedWarningsMax {
				s.proc.Event("warning", "access.open", api.Step(text+"; to restrict it", action))
			}
		}
	}

	if s.proc.HasGateway() {
		for _, v := range s.groups.Volumes() {
			look(v.Name(), v.ID().UUID)
		}
	} else {
		for _, d := range s.clones.CloneDevices() {
			look(d.Name(), accessKey(d))
		}
	}

	if open > exposedWarningsMax {
		more := english.Plural(open-exposedWarningsMax, "more volume is", "more volumes are")
		s.proc.Event("warning", "access.open", api.Step(more+" open to all hosts; for the list, run", "weir doctor"))
	}
}
