package iscsi

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/iscsi/scsi"
)

// sessionID holds the values with which an initiator identifies a session (RFC 7143, section
// 4.4.1.1).
type sessionID struct {
	initiator string
	isid      [6]byte
	cid       uint16
}

// port is the name of the initiator port (section 4.4.1.2).
func (id sessionID) port() string {
	return fmt.Sprintf("%s,i,0x%x", strings.ToLower(id.initiator), id.isid[:])
}

// sessionKey identifies a normal session by its initiator port and target.
type sessionKey struct{ port, iqn string }

// SessionInfo describes a session that is logged in.
type SessionInfo struct {
	Initiator string    // iSCSI name
	IQN       string    // target; empty in a discovery session
	Peer      string    // host:port
	TSIH      uint16    // session handle
	InFlight  int       // commands in progress
	User      string    // CHAP name; empty without authentication
	Since     time.Time // when it logged in
	ReadOnly  bool      // write-protected for this session

	Commands                uint64
	BytesRead, BytesWritten uint64 // by the initiator
	Flushes                 uint64 // including the writes that bypass the cache

	Attachment Attachment // the result of Options.Attach
	LastSeen   time.Time  // time of the last PDU, accurate to a second
}

// enter establishes the session after a successful login. It first ends any existing session from
// the same initiator port to the same target, including its commands (session reinstatement, RFC
// 7143, section 6.3.5).
func (l *login) enter() error {
	c, s := l.c, l.c.srv
	c.user, c.since = l.auth.user, time.Now()
	if l.discovery {
		return s.register(c, sessionKey{})
	}

	key := sessionKey{c.id.port(), c.info.IQN}
	if c.tsih != 0 {
		if s.find(key) != nil {
			return refuse(loginCantInclude, "a session has one connection")
		}
		return refuse(loginNoSession, "no session %d", c.tsih)
	}

	var replaced *Machine
	for old := s.find(key); old != nil; old = s.find(key) {
		m := old.machine()
		replaced = &m
		old.kill()
		select {
		case <-old.done:
		case <-time.After(s.opt.LoginTimeout):
			return refuse(loginTargetError, "the previous session does not end")
		}
	}

	if err := s.attachment(c, replaced); err != nil {
		return err
	}

	dev, info, err := s.targets.Target(c.info.IQN)
	if err != nil {
		return refuse(loginUnavailable, "%w", err)
	}
	if err := s.register(c, key); err != nil {
		return err
	}
	return s.attach(c, dev, info)
}

// attach connects a registered session to its logical unit by creating its nexus.
func (s *Server) attach(c *conn, dev target.Device, info TargetInfo) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	unit, err := s.unitLocked(dev, info)
	if err != nil {
		return refuse(loginUnavailable, "%w", err)
	}

	for _, o := range s.mu.sessions {
		if info.Access.Exclusive && o.nexus != nil && o.nexus.Unit() == unit &&
			!strings.EqualFold(o.id.initiator, c.id.initiator) {
			return refuse(loginUnavailable, "%s is in use by %s", info.IQN, o.id.initiator)
		}
	}

	c.nexus = unit.Attach(c.id.port())
	c.nexus.WatchInitiator(c.hungUp)
	c.nexus.SetPeers(c.copyPeers)

	if claimer, ok := c.attached.(WriteClaimer); ok {
		c.nexus.SetWriteClaim(claimer.ClaimWrite)
	}

	c.queue, _ = dev.(target.Queuer)
	if containsName(info.Access.ReadOnly, c.id.initiator) || c.attached != nil && c.attached.ReadOnly() {
		c.nexus.ReadOnly()
	} else if c.queue != nil {
		c.intake = c.queue.Intakes().Join()
	}

	return nil
}

// register assigns c a session handle (TSIH) and adds it to the server's session tables.
func (s *Server) register(c *conn, key sessionKey) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	switch {
	case s.closing():
		return refuse(loginUnavailable, "shutting down")
	case s.mu.sessions[key] != nil && key != sessionKey{}:
		return refuse(loginTargetError, "another login of the same session is under way")
	case len(s.mu.handles) >= s.opt.SessionsMax:
		s.opt.Logger.Warn("iscsi login refused: too many sessions", "initiator", c.id.initiator, "target", c.info.IQN, "limit", s.opt.SessionsMax)
		return refuse(loginOutOfResources, "%d sessions, which is the limit", len(s.mu.handles))
	}

	for s.mu.lastTSIH++; s.mu.lastTSIH == 0 || s.mu.handles[s.mu.lastTSIH] != nil; s.mu.lastTSIH++ {
	}
	c.tsih = s.mu.lastTSIH
	s.mu.handles[c.tsih] = c
	s.share.Store(s.opt.shareOf(len(s.mu.handles)))

	if key != (sessionKey{}) {
		s.mu.sessions[key] = c
	}
	return nil
}

// leave removes c from the server's tables and detaches its nexus. It also discards the unit if
// that is now idle.
func (s *Server) leave(c *conn) {
	if c.nexus != nil {
		c.nexus.EndCopies()
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	delete(s.mu.conns, c)
	if c.nexus != nil {
		c.nexus.Detach()
	}

	if s.mu.handles[c.tsih] == c {
		delete(s.mu.handles, c.tsih)
		s.share.Store(s.opt.shareOf(len(s.mu.handles)))
	}

	key := sessionKey{c.id.port(), c.info.IQN}
	if s.mu.sessions[key] == c {
		delete(s.mu.sessions, key)
	}
	if u, ok := s.mu.units[c.info.IQN]; ok && c.nexus != nil && u.unit == c.nexus.Unit() && u.unit.Idle() {
		delete(s.mu.units, c.info.IQN)
	}
}

func (s *Server) find(key sessionKey) *conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.sessions[key]
}

// sessionsOf returns the sessions to a unit.
func (s *Server) sessionsOf(u *scsi.Unit) []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []*conn
	for _, c := range s.mu.sessions {
		if c.nexus != nil && c.nexus.Unit() == u {
			list = append(list, c)
		}
	}
	return list
}

// Drop immediately ends all sessions to a target and discards its unit, including all reservations.
// It is for a volume that is being deleted. It returns when the device has finished all commands of
// those sessions.
func (s *Server) Drop(iqn string) {
	s.mu.Lock()
	var conns []*conn
	for key, c := range s.mu.sessions {
		if key.iqn == iqn {
			conns = append(conns, c)
		}
	}
	s.mu.Unlock()

	for _, c := range conns {
		c.kill()
	}

	for _, c := range conns {
		<-c.done
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	if u, ok := s.mu.units[iqn]; ok {
		if err := u.unit.DropReservations(); err != nil {
			s.opt.Logger.Warn("the reservations of a dropped target remain in effect", "target", iqn, "err", err)
		}
	}

	delete(s.mu.units, iqn)
}

// SaveReservations brings Options.Reservations up to date after the result of
// Options.SaveAllReservations has changed.
func (s *Server) SaveReservations() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range s.mu.units {
		saveErr := u.unit.SaveReservations()
		err = errors.Join(err, saveErr)
	}
	return err
}

func (s *Server) dropSessions(u *scsi.Unit) {
	for _, c := range s.sessionsOf(u) {
		c.kill()
	}
}

// copyPeers returns the nexuses through which an EXTENDED COPY of c may reach other units.
func (c *conn) copyPeers() (peers []*scsi.Nexus) {
	c.srv.mu.Lock()
	defer c.srv.mu.Unlock()
	for _, other := range c.srv.mu.sessions {
		if other.nexus != nil && c.couldLogInAs(other) {
			peers = append(peers, other.nexus)
		}
	}
	return peers
}

// couldLogInAs reports whether c has presented everything that admitted other. The name alone is
// not enough, because any client can claim it. The ISID does not count, because initiators choose a
// new one for each session.
func (c *conn) couldLogInAs(other *conn) bool {
	sameHost := strings.EqualFold(c.id.initiator, other.id.initiator) && c.remoteHost() == other.remoteHost()
	knowsSecret := other.user == "" || c.credential() == other.credential()
	return sameHost && knowsSecret
}

func (c *conn) remoteHost() string {
	host, _, _ := net.SplitHostPort(c.nc.RemoteAddr().String())
	return host
}

// credential returns the CHAP name and secret with which c logged in.
func (c *conn) credential() Credential {
	secret, _ := c.info.Access.secret(c.user)
	return Credential{Name: c.user, Secret: secret}
}

// exposedUnit pairs a logical unit with the device behind it.
type exposedUnit struct {
	dev  target.Device
	unit *scsi.Unit
}

// unitLocked returns the logical unit of a target. It creates the unit when the target is first
// used, and again if the name now refers to a different device.
func (s *Server) unitLocked(dev target.Device, info TargetInfo) (*scsi.Unit, error) {
	if u, ok := s.mu.units[info.IQN]; ok && u.dev == dev {
		return u.unit, nil
	}

	unit, err := scsi.NewUnit(dev, scsi.Identity{
		ID:         info.ID,
		Serial:     info.Serial,
		Name:       info.IQN,
		Unit:       info.Unit,
		Revision:   "0001",
		PortGroup:  ourPortGroup,
		Removable:  info.Removable,
		Persistent: s.opt.Reservations,
		Modes:      s.opt.Modes,
		SaveAll:    s.opt.SaveAllReservations,
		AtomicMax:  info.AtomicMax,
	})
	if err != nil {
		return nil, err
	}

	s.mu.units[info.IQN] = exposedUnit{dev, unit}
	return unit, nil
}
