package scsi

import (
	"encoding/hex"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/target"
)

// Limits reported in the Block Limits VPD page (SBC-3, section 6.6.4), in bytes.
const (
	MaxTransfer  = 8 << 20   // one READ, WRITE, VERIFY with data, ORWRITE
	optTransfer  = 1 << 20   // optimal transfer length
	maxCompare   = 255       // COMPARE AND WRITE, in blocks: its field has 8 bits
	maxWriteSame = 16 << 20  // one WRITE SAME
	maxUnmap     = 512 << 20 // one UNMAP
	unmapBest    = 4096      // granularity of UNMAP at which the write path works best
)

// Identity holds the identifiers and settings of a unit.
type Identity struct {
	ID         [16]byte // never given to another volume
	Serial     string   // unit serial number; the hexadecimal ID if empty
	Name       string   // iSCSI name of the target
	Unit       string   // iSCSI name of the unit, which Linux uses to distinguish disks; Name if empty
	Revision   string   // product revision, 4 characters
	PortGroup  uint16   // target portal group, which is the relative target port too
	Removable  bool     // the medium can be ejected with START STOP UNIT
	Persistent Store    // keeps reservations across restarts; nil: APTPL is refused
	Modes      Store    // keeps the write cache setting across restarts; nil: a restart enables the cache

	// SaveAll reports whether reservations are saved and loaded even without APTPL, because a
	// restart of the target must be invisible to initiators. nil means never.
	SaveAll func() bool

	// AtomicMax is the largest WriteAt, in bytes, that the device keeps atomic across a loss of
	// power. If it is 0, WRITE ATOMIC is not offered.
	AtomicMax int
}

// Bits of Unit.gate, one for each condition that can block a command. If none is set, commands are
// admitted without taking the lock.
const (
	gateReserve6 = 1 << iota // RESERVE(6) is held
	gatePersist              // a persistent reservation is held
	gateNoMedium             // the medium is ejected
	gateProtect              // SWP of the control mode page is set
)

// Unit is one logical unit. All methods may be called from any number of goroutines.
type Unit struct {
	dev       target.Device
	id        Identity
	blockSize int
	modes     modeState
	ranges    rangeLock
	gate      atomic.Uint32 // Invariant: mirrors the state under mu; see setGateLocked

	mu struct {
		sync.Mutex
		nexuses  map[*Nexus]struct{}
		reserver *Nexus // holder of RESERVE(6)
		ejected  bool
		pr       persistent
		saved    bool // the Store has a record of pr
	}
}

// NewUnit returns a logical unit backed by dev. It loads the saved reservations and modes from
// id.Persistent and id.Modes.
func NewUnit(dev target.Device, id Identity) (*Unit, error) {
	if id.Serial == "" {
		id.Serial = hex.EncodeToString(id.ID[:])
	}
	if id.Unit == "" {
		id.Unit = id.Name
	}

	u := &Unit{dev: dev, id: id, blockSize: dev.BlockSize()}
	u.modes.cache.Store(true) // make initiators flush: on a flush, a device may guarantee more than stable storage
	u.mu.nexuses = make(map[*Nexus]struct{})

	if err := u.loadReservations(); err != nil {
		return nil, err
	}
	if err := u.loadModes(); err != nil {
		return nil, err
	}
	return u, nil
}

// Device returns the device behind the unit.
func (u *Unit) Device() target.Device { return u.dev }

// Attach makes a nexus for an initiator port, named as in RFC 7143 section 4.4.1 (iSCSI name,
// ",i,0x", ISID). Its first command is answered with the unit attention of a new nexus.
func (u *Unit) Attach(initiatorPort string) *Nexus {
	n := &Nexus{unit: u, port: initiatorPort}
	n.size.Store(u.dev.Size())
	u.mu.Lock()
	defer u.mu.Unlock()
	u.mu.nexuses[n] = struct{}{}
	n.attentionLocked(PowerOn)
	return n
}

// Idle reports whether the unit can be discarded and recreated without losing state: it has no
// nexus and no registration.
func (u *Unit) Idle() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.mu.nexuses) == 0 && u.mu.pr.registrants() == 0
}

// Reset performs a logical unit reset (SAM-5, section 6.3.3). All state except persistent
// reservations and the write cache setting returns to its power-on value, and each nexus gets a
// unit attention. The caller must have aborted all commands.
func (u *Unit) Reset() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.mu.reserver, u.mu.ejected = nil, false
	u.modes.reset()
	for n := range u.mu.nexuses {
		n.prevent = false
		n.attentionLocked(DeviceReset)
	}
	u.setGateLocked()
}

// ClearedByOther queues the unit attention that tells n that the nexus by has cleared its commands
// (SPC-4, section 5.14). It does nothing if the two are the same.
func (u *Unit) ClearedByOther(by *Nexus, n *Nexus) {
	if by != n {
		u.mu.Lock()
		defer u.mu.Unlock()
		n.attentionLocked(CommandsClearedByOther)
	}
}

func (u *Unit) setGateLocked() {
	var g uint32
	if u.mu.reserver != nil {
		g |= gateReserve6
	}
	if u.mu.pr.held() {
		g |= gatePersist
	}
	if u.mu.ejected {
		g |= gateNoMedium
	}
	if u.modes.protect.Load() {
		g |= gateProtect
	}

	u.gate.Store(g)
}

// othersLocked queues the unit attention code for every nexus except n.
func (u *Unit) othersLocked(n *Nexus, code Code) {
	for o := range u.mu.nexuses {
		if o != n {
			o.attentionLocked(code)
		}
	}
}

func (u *Unit) lastLBA() uint64 { return uint64(u.dev.Size()/int64(u.blockSize)) - 1 }

func (u *Unit) inBlocks(bytes int64) uint32 { return uint32(bytes / int64(u.blockSize)) }
