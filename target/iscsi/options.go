package iscsi

import (
	"log/slog"
	"net"
	"time"

	"github.com/weirstor/weir/target/iscsi/scsi"
)

// Options set up a Server. The zero Options are ready to use.
type Options struct {
	Logger *slog.Logger // nil: no logs

	// PortalAddress is the host:port that discovery reports, or several separated by commas. If it
	// is empty, discovery reports the address that the client connected to, so that port forwarding
	// and user-mode networking work.
	PortalAddress string

	// Portals are additional paths (host:port) to the same units. If PortalAddress is empty,
	// discovery reports them after the address that the client connected to.
	Portals []string

	// DiscoveryAccess controls who may open a discovery session.
	DiscoveryAccess Access

	// SeesHidden, if set, reports whether the discovery on a connection lists the targets whose Access
	// is Hidden. It is called concurrently.
	SeesHidden func(remote, local net.Addr) bool

	// Attach, if set, is called before a login becomes a session. It may block, within
	// LoginTimeout. An error refuses the login. Its text is only logged, because RFC 7143 has no
	// field for it.
	Attach func(Attempt) (Attachment, error)

	// Denied, if set, is called for each login that is refused because of its name, address or
	// credentials.
	Denied func(Denial)

	// BeforeReply, if set, is called after a reply is complete and before it is sent. It may block,
	// to hold replies back.
	BeforeReply func()

	// Reservations stores persistent reservations across restarts. If it is nil, APTPL is refused.
	Reservations scsi.Store

	// SaveAllReservations reports whether Reservations also stores those that were made without
	// APTPL. A target that fails over needs that, or its successor would admit an initiator that
	// was fenced. nil means never. When the result changes, call Server.SaveReservations.
	SaveAllReservations func() bool

	// Modes stores across restarts whether an initiator has disabled the write cache of a unit. If
	// it is nil, a restart enables the cache again.
	Modes scsi.Store

	SessionsMax  int           // sessions at a time; default 4096
	HalfOpenMax  int           // connections that have not logged in; beyond it, the host with the most loses its oldest; default 512
	LoginTimeout time.Duration // for the whole login; default 15 s
	PingAfter    time.Duration // idle time after which the target sends a NOP-In ping; default 15 s
	DropAfter    time.Duration // idle time after which the connection is closed; default 45 s
	LogoutGrace  time.Duration // for initiators to log out while the server closes; default 2 s

	QueueDepth int // commands of a session at a time; default 128

	// Memory limits the data buffered for one connection, in bytes. Unsolicited data may use the
	// same amount again. The default and the minimum are 16 MiB.
	Memory int64
	// MemoryTotal is the corresponding limit for all connections together; the default is 1 GiB.
	// Each session gets an equal share, but at least 1 MiB. A command that is larger than its
	// session's share runs alone in that session. When a new session reduces the shares, commands
	// that have already started still complete.
	MemoryTotal int64
}

// withDefaults returns o with defaults and minimums applied.
func (o Options) withDefaults() Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}

	set(&o.SessionsMax, 4096)
	set(&o.HalfOpenMax, 512)
	set(&o.LoginTimeout, 15*time.Second)
	set(&o.PingAfter, 15*time.Second)
	set(&o.DropAfter, 45*time.Second)
	set(&o.LogoutGrace, 2*time.Second)
	set(&o.QueueDepth, 128)
	set(&o.Memory, 16<<20)
	o.Memory = max(o.Memory, 2*scsi.MaxTransfer)
	set(&o.MemoryTotal, 1<<30)
	return o
}

func set[T int | int64 | time.Duration](v *T, def T) {
	if *v <= 0 {
		*v = def
	}
}

// The values that this target offers in negotiation. Lengths are in bytes (RFC 7143, section 13).
const (
	ourMaxRecv    = 256 << 10 // MaxRecvDataSegmentLength
	ourMaxBurst   = 1 << 20   // MaxBurstLength
	ourFirstBurst = 128 << 10 // FirstBurstLength: bounds unsolicited data together with the command window
	ourMaxR2T     = 8         // MaxOutstandingR2T
	ourPortGroup  = 1         // TargetPortalGroupTag
)
