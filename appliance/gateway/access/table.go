package access

import (
	"context"
	"crypto/cipher"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/errkind"
	"github.com/weirstor/weir/target/shell"
)

// ErrConflict means that a change of rules conflicts with the current revision or with the attached
// clients.
var ErrConflict = errkind.Conflict.Errorf("this change of the access rules is not allowed")

const (
	detachTimeout     = 5 * time.Second  // how long to wait for a client that may be disconnecting
	disconnectTimeout = 20 * time.Second // how long to wait for a disconnected client's session to end
)

// Table holds the rules of all volumes and the sessions of attached clients. It is safe for
// concurrent use.
type Table struct {
	// AfterStore, unless nil, is called each time the rules have been written. It must be set
	// before the table is shared.
	AfterStore func()

	// Gateway is the name by which advice refers to this computer, because other daemons pass that
	// advice on. It may be empty, and must be set before the table is shared.
	Gateway string

	// Witness is the path of a file that outlives the data directory, and shows that a record of
	// hosts is missing. It may be empty, and must be set before KeepAttachments.
	Witness string

	files durable.Files
	dir   string
	key   cipher.AEAD
	leave time.Duration
	unset Rules // default for a volume without rules

	attachments  attachments // its mutex is taken after mu
	storingGroup sync.Mutex  // serializes StoreGroup
	lacksRules   sync.Map    // has the key of each volume for which rulesLostLocked is true

	mu struct {
		sync.Mutex
		records  map[ident.UUID]record
		closed   map[ident.UUID]string // volumes closed by Close, with the reason
		reserved map[ident.UUID]string // volumes reserved by Reserve, with the reason
		withheld map[ident.UUID]bool   // see Withhold
		guards   []*guard
		sessions map[uint64]*Session
		last     uint64
		changed  chan struct{} // closed and replaced when a session ends or rules change

		seen        map[ident.UUID]map[string]bool     // see noteSeenLocked
		rulesLost   map[ident.UUID]bool                // see CloseUntilSet
		inRulesFile map[ident.UUID]bool                // the other records are in defaultsDir
		ofGroup     map[ident.UUID]map[ident.UUID]bool // the keys of the records, by the group from which they were copied
	}
}

// Session represents an attached client. Its exported fields are immutable.
type Session struct {
	ID     uint64 // starts at 1
	Volume ident.UUID
	Name   string // the volume's name, or VOLUME@POINT
	Client Client
	Since  time.Time
	Reader bool // may only read

	table  *Table
	fixed  bool // read-only regardless of the rules
	cut    func(error)
	secret Secret // the secret with which its user authenticated

	idle atomic.Bool // an initiator that has not written yet; it changes only with the table's mutex held

	host                          hostKey
	loggedOut, transferred, wrote bool                      // see Ending
	hungUp                        bool                      // see HungUp
	resumes                       bool                      // it replaces a lost path of its initiator
	firstWrite                    atomic.Pointer[sync.Once] // replaced when the rules change
}

// onVolume reports whether the client has attached the volume itself, and not a point or a clone.
func (p *Session) onVolume() bool { return p.Name == base(p.Name) }

// recordedAs returns the key of the client in the record of attached hosts, or zero if it has none.
// A point or clone that only has the name of an earlier one has another key.
func (p *Session) recordedAs() ident.UUID {
	if p.onVolume() {
		return p.Volume
	}
	return p.Client.Device
}

func (p *Session) isRecorded() bool { return !p.recordedAs().IsZero() }

// Ending implements the EndObserver of both frontends.
func (p *Session) Ending(loggedOut, transferred, wrote bool) {
	p.loggedOut = loggedOut
	p.transferred = transferred
	p.wrote = wrote
}

// HungUp implements the HangUpObserver of both frontends.
func (p *Session) HungUp() { p.hungUp = true }

// ReadOnly reports whether the client may only read.
func (p *Session) ReadOnly() bool { return p.Reader }

// Open reads the rules in dir, and creates the directory if needed. It returns ErrDamaged or ErrKey
// if the rules cannot be decoded. repaired receives a message about each damaged file whose content
// was not lost.
func Open(files durable.Files, dir string, repaired func(text string)) (*Table, error) {
	if err := files.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("access rules: %w", err)
	}

	key, err := openKey(files, dir)
	var records map[ident.UUID]record
	if err == nil {
		records, err = load(rulesIn(dir), files, key, repaired)
	}

	if errors.Is(err, ErrKey) || errors.Is(err, ErrDamaged) {
		err = fmt.Errorf("%w. The data of the volumes is not affected. Restore %s and %s from a backup of the configuration. Without one, "+
			"move the directory %s away, start, and follow the instructions to continue without access rules",
			err, filepath.Join(dir, keyFile), filepath.Join(dir, rulesFile), dir)
	}

	if err != nil {
		return nil, err
	}

	t := &Table{files: files, dir: dir, key: key, leave: detachTimeout}
	t.mu.records = make(map[ident.UUID]record)
	t.mu.seen = make(map[ident.UUID]map[string]bool)
	t.mu.closed, t.mu.sessions = make(map[ident.UUID]string), make(map[uint64]*Session)
	t.mu.reserved = make(map[ident.UUID]string)
	t.mu.withheld = make(map[ident.UUID]bool)
	t.mu.rulesLost = make(map[ident.UUID]bool)
	t.attachments.volumes = make(map[ident.UUID][]attachment)
	t.attachments.skip = randomSkip
	t.attachments.names = make(map[string]nameRecord)
	t.attachments.refused = make(map[string][]refusedHost)
	t.mu.changed = make(chan struct{})
	t.mu.inRulesFile, t.mu.ofGroup = make(map[ident.UUID]bool), make(map[ident.UUID]map[ident.UUID]bool)
	t.addRulesLocked(records)
	return t, nil
}

// Rules returns the rules of a volume; the caller owns them.
func (t *Table) Rules(volume ident.UUID) Rules {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.rulesLocked(volume).clone()
}

func (t *Table) rulesLocked(volume ident.UUID) Rules {
	if rec, ok := t.mu.records[volume]; ok {
		return rec.rules
	}
	return t.unset
}

// Check reports whether the rules allow a client to attach a volume, and whether it is limited to
// reading. It ignores existing sessions. The error is a Refusal.
func (t *Table) Check(volume ident.UUID, name string, c Client) (readOnly bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.checkLocked(volume, name, c)
}

func (t *Table) checkLocked(volume ident.UUID, name string, c Client) (bool, error) {
	if why := t.mu.closed[volume]; why != "" {
		return false, refuse("volume %s %s", name, why)
	}
	if t.mu.withheld[volume] {
		return false, &Refusal{Busy: true, Text: "volume " + name + " is closed until its access rules have been loaded from the provider"}
	}
	if t.rulesLostLocked(volume) && !c.trusted() {
		return false, refuse("%s", RulesLostText(base(name)))
	}

	r := t.rulesLocked(volume)
	return r.check(base(name), c)
}

// base returns the volume of VOLUME@POINT.
func base(name string) string {
	v, _, _ := strings.Cut(name, "@")
	return v
}

// Attach creates a session for a client. If readOnly is set, the session is read-only regardless of
// the rules. If another client is writing to a volume that is not shared, Attach waits for it to
// detach, for a few seconds or until ctx ends. The error is a Refusal.
//
// The Table calls cut when the session must be detached at once. It may do so from any goroutine
// and with locks held, so cut must not block or call the Table.
func (t *Table) Attach(ctx context.Context, volume ident.UUID, name string, c Client, readOnly bool, cut func(error)) (*Session, error) {
	ctx, cancel := context.WithTimeout(ctx, t.leave)
	defer cancel()

	for {
		p, changed, err := t.try(volume, name, c, readOnly, cut)
		if err == nil && p.isRecorded() {
			_ = t.SaveAttachments() // it reports a failure itself
		}
		if changed == nil {
			return p, err
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return nil, err
		}
	}
}

// try makes one attempt to attach. If changed is not nil, a retry may succeed after that channel is
// closed.
func (t *Table) try(volume ident.UUID, name string, c Client, readOnly bool, cut func(error)) (p *Session, changed <-chan struct{}, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	ro, err := t.checkLocked(volume, name, c)
	if err != nil {
		return nil, nil, err
	}

	if c.Outdated {
		if err := t.checkOutdated(volume, name, c); err != nil {
			return nil, nil, err
		}
	}

	if why := t.busyLocked(volume); why != "" && name == base(name) {
		return nil, nil, &Refusal{Busy: true, Text: "volume " + name + " " + why}
	}

	p = &Session{
		Volume: volume,
		Name:   name,
		Client: c,
		Since:  time.Now(),
		Reader: readOnly || ro,
		fixed:  readOnly,
		table:  t,
		cut:    cut,
	}
	p.firstWrite.Store(new(sync.Once))

	// The content of an outdated volume is not served, and its hosts must be able to log out.
	if p.isRecorded() && !c.Outdated {
		if err := t.attachments.checkStale(p.recordedAs(), name, c); err != nil {
			return nil, nil, err
		}
	}

	rules := t.rulesLocked(volume)
	if rules.Unconfirmed {
		t.noteSeenLocked(volume, c)
	}

	if u, ok := rules.user(c.User); ok {
		p.secret = u.Secret
	}
	if other := t.otherWriterLocked(p); other != nil && !rules.Sharing {
		return nil, t.mu.changed, inUse(p, other)
	}

	t.mu.last++
	p.ID = t.mu.last
	t.mu.sessions[p.ID] = p

	idle := true
	if p.isRecorded() {
		p.host = hostKeyOf(c)
		idle = t.attachments.begin(p)
	}

	p.idle.Store(idle && c.Protocol == ISCSI)
	return p, nil, nil
}

// inUse returns the Refusal for a second writer.
func inUse(p, other *Session) error {
	return &Refusal{
		Busy: true,
		Text: api.Steps(
			api.Step(fmt.Sprintf("volume %s is in use for writing by %s (session %d): detach it there, or end it with", p.Name, other.Client, other.ID),
				fmt.Sprintf("weir session drop %d", other.ID)),
			api.Step("or let several clients write with", "weir volume access set "+shell.Word(base(p.Name))+" --sharing on")),
	}
}

// otherWriterLocked returns a writer's session of another client on the same volume or clone as p,
// or nil.
func (t *Table) otherWriterLocked(p *Session) *Session {
	if p.Reader {
		return nil
	}
	for _, id := range t.sortedSessionsLocked() {
		if o := t.mu.sessions[id]; o.Volume == p.Volume && o.Name == p.Name && o.isWriter() && o.Client.Identity() != p.Client.Identity() {
			return o
		}
	}
	return nil
}

func (t *Table) sortedSessionsLocked() []uint64 {
	ids := make([]uint64, 0, len(t.mu.sessions))
	for id := range t.mu.sessions {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// Detach ends the session. Call it only when the client has no more requests in flight on the
// volume.
func (p *Session) Detach() {
	t := p.table
	t.mu.Lock()
	if t.mu.sessions[p.ID] == p && p.isRecorded() {
		t.attachments.end(p)
	}
	delete(t.mu.sessions, p.ID)
	t.wakeLocked()
	t.mu.Unlock()
	_ = t.SaveAttachments() // it reports a failure itself
}

// wakeLocked wakes all goroutines that wait on t.mu.changed.
func (t *Table) wakeLocked() {
	close(t.mu.changed)
	t.mu.changed = make(chan struct{})
}

// Sessions lists the current sessions, oldest first.
func (t *Table) Sessions() []*Session {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []*Session
	for _, id := range t.sortedSessionsLocked() {
		out = append(out, t.mu.sessions[id])
	}
	return out
}

// Drop disconnects a session and waits for it to end. It returns false if there is no such session.
func (t *Table) Drop(ctx context.Context, id uint64, why error) (bool, error) {
	t.mu.Lock()
	p, ok := t.mu.sessions[id]
	if ok {
		p.cut(why)
	}
	t.mu.Unlock()
	if !ok {
		return false, nil
	}
	return true, t.waitForEnd(ctx, []uint64{id})
}

// waitForEnd waits, for at most disconnectTimeout, until all the given sessions have ended.
func (t *Table) waitForEnd(ctx context.Context, ids []uint64) error {
	ctx, cancel := context.WithTimeout(ctx, disconnectTimeout)
	defer cancel()

	for {
		t.mu.Lock()
		left := slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return t.mu.sessions[id] == nil })
		changed := t.mu.changed
		t.mu.Unlock()

		if len(left) == 0 {
			return nil
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%d disconnected clients still have requests in progress on the volume: %w", len(left), ctx.Err())
		}
	}
}

// sortedIDs returns the volumes of records in a fixed order.
func sortedIDs(records map[ident.UUID]record) []ident.UUID {
	ids := make([]ident.UUID, 0, len(records))
	for id := range records {
		ids = append(ids, id)
	}
	slices.SortFunc(ids, func(a, b ident.UUID) int { return slices.Compare(a[:], b[:]) })
	return ids
}
