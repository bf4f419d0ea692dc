package meta

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/target/crc32c"
)

// A snapshot consists of snapshotMagic followed by records. Each record is a varint length and that
// many bytes, the first of which is the record type. The last record is recordEnd. It is followed
// by the little-endian CRC-32C of all preceding bytes.
const (
	snapshotMagic    = "WEIRMETA\x01"
	maxRecordBytes   = MaxCommitBytes + 1<<20
	recordCluster    = 1
	recordNode       = 2
	recordGroup      = 3 // followed by the group's points
	recordPoint      = 4
	recordDisk       = 5
	recordEnd        = 6
	recordPin        = 32
	recordRule       = 33
	recordToken      = 48
	recordAutopilot  = 49
	recordBucket     = 80
	recordObject     = 81
	recordQuota      = 96
	recordUpgrade    = 97
	recordOrigin     = 98
	recordShift      = 99
	recordLock       = 100
	recordMinuteRule = 102
	recordDelta      = 104
	recordDeleted    = 105
	recordRoster     = 112
	recordOwners     = 113
	recordLastOwner  = 114
	maxTimelineList  = 1 << 20

	recordMachine      = 119
	recordPlans        = 123
	recordPlanDocument = 124
	recordBallot       = 130
	recordMachineEntry = 140
	recordHostEntry    = 141
	recordPreference   = 145
	recordMinimum      = 150
	recordRefusal      = 151
	recordDefaults     = 153

	recordJournal        = 160
	recordDefaultJournal = 161
	recordAssembled      = 162

	recordLeafKey = 170
)

// WriteTo writes a snapshot. Equal States give equal bytes.
func (s *State) WriteTo(w io.Writer) (int64, error) {
	sum := crc32c.New()
	buf := bufio.NewWriterSize(w, 256<<10)
	e := &recordWriter{w: io.MultiWriter(buf, sum)}
	e.write([]byte(snapshotMagic))
	s.writeRecords(e)
	e.record(recordEnd, func(*coder) {})

	if e.err == nil {
		_, e.err = buf.Write(binary.LittleEndian.AppendUint32(nil, sum.Sum32()))
	}
	if e.err == nil {
		e.err = buf.Flush()
	}
	return e.n + 4, e.err
}

func (s *State) writeRecords(e *recordWriter) {
	e.record(recordCluster, s.codeCluster)
	if s.Level() > 0 {
		e.record(recordUpgrade, s.upgrade.code)
	}
	if !s.leafKey.IsZero() {
		e.record(recordLeafKey, (&SetLeafKey{s.leafKey}).code)
	}
	if s.minimum.version > 0 {
		e.record(recordMinimum, s.minimum.code)
	}
	if s.defaults.version > 0 {
		e.record(recordDefaults, s.defaults.code)
	}
	if s.defaults.journal > 0 {
		e.record(recordDefaultJournal, s.defaults.codeJournal)
	}
	if s.roster.version > 0 {
		e.record(recordRoster, s.roster.code)
	}

	for _, n := range s.Members.All() {
		e.record(recordNode, n.code)
	}

	ids := slices.Collect(maps.Keys(s.groups))
	sortGroups(ids)

	for _, id := range ids {
		g := s.groups[id]
		e.record(recordGroup, g.code)
		if g.owners.agreed {
			e.record(recordOwners, g.setOwners().code)
		}
		if g.record.version > 0 {
			e.record(recordMachineEntry, g.record.code)
		}
		g.writeRetention(e)
		g.writeMachines(e)
		g.writePoints(e, s.Level() >= LevelDeltas)
	}

	for _, id := range s.DeletedGroups() {
		e.record(recordDeleted, (&deletedGroup{id, s.deleted[id]}).code)
	}

	for _, d := range s.Disks.All() {
		e.record(recordDisk, d.code)
	}

	for _, p := range s.Pins.All() {
		e.record(recordPin, p.code)
	}

	for _, id := range ids {
		if r, ok := s.rules[id]; r.Minutely > 0 {
			e.record(recordMinuteRule, (&SetMinuteRule{SetRule{id, r}}).code)
		} else if ok {
			e.record(recordRule, (&SetRule{id, r}).code)
		}
	}

	s.Plans.writeRecords(e)
	s.writeBallots(e)
	for _, host := range s.sortedHosts() {
		e.record(recordHostEntry, host.code)
	}

	for _, t := range s.Tokens.All() {
		e.record(recordToken, t.code)
	}

	if s.Members.autopilot != (Autopilot{}) {
		e.record(recordAutopilot, s.Members.autopilot.code)
	}
	if !s.Objects.bucket.IsZero() || len(s.Objects.bans) > 0 {
		e.record(recordBucket, s.Objects.codeBucket)
	}

	for _, o := range s.Objects.All() {
		e.record(recordObject, o.code)
	}

	for _, id := range ids {
		if bytes := s.quotas[id]; bytes > 0 {
			e.record(recordQuota, (&SetQuota{id, bytes}).code)
		}
		if nodes := s.Members.preferred[id]; len(nodes) > 0 {
			e.record(recordPreference, (&Prefer{id, nodes}).code)
		}
	}
}

// writePoints writes the points in their stored form or, if deltas is false, as full commits for
// members without delta support.
func (ps *Points) writePoints(e *recordWriter, deltas bool) {
	var before string
	for s := range ps.tree.All() {
		p, typ := ps.unpack(s), byte(recordPoint)
		if !deltas {
			p.commit = expand(p.commit, singleCommit(before))
			before = p.commit
		} else if s.delta() {
			typ = recordDelta
		}
		e.record(typ, p.code)
		if e.err != nil {
			return
		}
	}
}

// writeRetention writes the records that come between a group's record and its points.
func (g *group) writeRetention(e *recordWriter) {
	if g.origin != RuleGiven {
		e.record(recordOrigin, g.codeOrigin)
	}

	for _, s := range g.shifts {
		e.record(recordShift, s.code)
	}

	if g.lock.active() {
		e.record(recordLock, g.lock.code)
	}
	if g.lock.refusal != (Refusal{}) {
		e.record(recordRefusal, g.lock.codeRefusal)
	}
	if g.journal > 0 {
		e.record(recordJournal, g.codeJournal)
	}
	if len(g.assembled) > 0 {
		e.record(recordAssembled, g.codeAssembled)
	}
}

func (s *State) codeCluster(c *coder) {
	c.fixed(s.cluster.UUID[:])
	c.uint32(&s.Members.replicas)
	c.uint32(&s.keepLast)
	s.Packs.deletions.code(c)
}

func (g *group) code(c *coder) {
	c.fixed(g.id.UUID[:])
	c.text(&g.name, MaxTextBytes)
	c.uvarint(&g.term)
	c.fixed(g.gateway[:])
	c.text(&g.gatewayName, MaxTextBytes)
	c.uint32(&g.keepLast)
	codeNames(c, &g.replicas)
	codeNames(c, &g.joining)
	c.uvarint(&g.assigned)

	list(c, &g.timelines, maxTimelineList, 17, func(t *timeline) {
		c.fixed(t.id.UUID[:])
		end := uint64(t.end)
		c.uvarint(&end)
		if c.reading { // clones share the list
			t.end = ident.Seq(end)
		}
	})

	c.uvarint(&g.numbers)
	c.uvarint(&g.released)
	g.codeNames(c)
}

func (g *group) codeNames(c *coder) {
	type named struct {
		number uint64
		name   string
	}

	var l []named
	for _, n := range slices.Sorted(maps.Keys(g.names)) {
		l = append(l, named{n, g.names[n]})
	}

	list(c, &l, MaxListItems, 2, func(n *named) {
		c.uvarint(&n.number)
		c.text(&n.name, chain.MaxNameSize+MaxTextBytes)
	})

	if c.reading {
		g.names = make(map[uint64]string, len(l))
		for _, n := range l {
			g.names[n.number] = n.name
		}
	}
}

func (p *point) code(c *coder) {
	c.uint32(&p.timeline)
	end := uint64(p.end)
	c.uvarint(&end)
	p.end = ident.Seq(end)
	c.uvarint(&p.number)
	c.varint(&p.time)
	c.flag(&p.hidden)
	c.text(&p.commit, MaxCommitBytes)
}

type recordWriter struct {
	w   io.Writer
	c   coder
	n   int64
	err error
}

func (e *recordWriter) write(b []byte) {
	if e.err != nil {
		return
	}
	var n int
	n, e.err = e.w.Write(b)
	e.n += int64(n)
}

func (e *recordWriter) record(typ byte, code func(*coder)) {
	e.c.b = append(e.c.b[:0], typ)
	code(&e.c)
	var head [binary.MaxVarintLen64]byte
	e.write(head[:binary.PutUvarint(head[:], uint64(len(e.c.b)))])
	e.write(e.c.b)
}

// Restore reads a snapshot that WriteTo wrote. It returns ErrBadEncoding if the snapshot is damaged
// or has another version.
func Restore(r io.Reader) (*State, error) {
	d := &recordReader{r: bufio.NewReaderSize(r, 256<<10), sum: crc32c.New()}
	magic := make([]byte, len(snapshotMagic))
	if err := d.fill(magic); err != nil {
		return nil, err
	}
	if string(magic) != snapshotMagic {
		return nil, fmt.Errorf("%w: snapshot begins with %q, want %q", ErrBadEncoding, magic, snapshotMagic)
	}

	b := &builder{s: New()}
	for {
		typ, c, err := d.next()
		if err != nil {
			return nil, err
		}
		if typ == recordEnd {
			break
		}
		if err := b.take(typ, c); err != nil {
			return nil, err
		}
	}

	b.finish()
	return b.s, d.checkSum()
}

type recordReader struct {
	r   *bufio.Reader
	sum hash.Hash32
	buf []byte
}

// ReadByte implements io.ByteReader.
func (d *recordReader) ReadByte() (byte, error) {
	b, err := d.r.ReadByte()
	if err == nil {
		_, _ = d.sum.Write([]byte{b}) // a hash never fails
	}
	return b, err
}

func (d *recordReader) fill(p []byte) error {
	if _, err := io.ReadFull(d.r, p); err != nil {
		return fmt.Errorf("%w: snapshot is truncated: %w", ErrBadEncoding, err)
	}
	_, _ = d.sum.Write(p)
	return nil
}

func (d *recordReader) next() (byte, *coder, error) {
	n, err := binary.ReadUvarint(d)
	if err != nil || n == 0 || n > maxRecordBytes {
		return 0, nil, fmt.Errorf("%w: snapshot record of %d bytes (%v)", ErrBadEncoding, n, err)
	}

	// Grow the buffer as bytes arrive, so that a corrupt length cannot allocate more than the file
	// contains.
	d.buf = d.buf[:0]

	for left := int(n); left > 0; {
		step := min(left, 1<<20)
		d.buf = slices.Grow(d.buf, step)[:len(d.buf)+step]
		if err := d.fill(d.buf[len(d.buf)-step:]); err != nil {
			return 0, nil, err
		}
		left -= step
	}

	return d.buf[0], &coder{b: d.buf[1:], reading: true}, nil
}

func (d *recordReader) checkSum() error {
	want := d.sum.Sum32()
	var b [4]byte
	if err := d.fill(b[:]); err != nil {
		return err
	}
	if got := binary.LittleEndian.Uint32(b[:]); got != want {
		return fmt.Errorf("%w: snapshot checksum is %08x, want %08x", ErrBadEncoding, got, want)
	}
	return nil
}

// builder rebuilds a State from snapshot records.
type builder struct {
	s *State
	g *group
}

func (b *builder) take(typ byte, c *coder) error {
	switch typ {
	case recordCluster:
		b.s.codeCluster(c)
	case recordNode:
		var n Node
		n.code(c)
		b.s.Members.nodes[n.Name] = n
	case recordGroup:
		b.finish()
		b.g = newGroup(ident.GroupID{}, "", 0, nil)
		b.g.code(c)
		b.g.lock.minimum = b.s.minimum.days
		b.s.groups[b.g.id] = b.g
	case recordPoint, recordDelta:
		var p point
		p.code(c)
		if c.err == nil {
			if err := b.point(p, typ == recordDelta); err != nil {
				return err
			}
		}
	case recordDeleted:
		var d deletedGroup
		d.code(c)
		b.s.deleted[d.id] = d.founder
	case recordLastOwner: // only earlier releases write it
		c.text(new(string), MaxTextBytes)
	case recordDisk:
		var d Disk
		d.code(c)
		b.s.Disks.byID[d.ID] = d
	case recordPin:
		var p Pin
		p.code(c)
		b.s.Pins.byID[p.ID] = p
	case recordRule:
		var r SetRule
		r.code(c)
		b.s.rules[r.Group] = r.Rule
	case recordPlans, recordPlanDocument:
		b.s.Plans.readRecord(typ, c)
	case recordBallot:
		var v Vote
		v.code(c)
		b.s.ballots[v.Gateway] = v.Ballot
	case recordToken:
		var t Token
		t.code(c)
		b.s.Tokens.byHash[t.Hash] = t
	case recordAutopilot:
		b.s.Members.autopilot.code(c)
	case recordBucket:
		b.s.Objects.codeBucket(c)
	case recordObject:
		var o Object
		o.code(c)
		if c.err == nil && !b.s.Objects.known.add(o) {
			c.fail("object %d, %s, is out of order or listed twice", o.Number, o.ID)
		}
	case recordPreference:
		var p Prefer
		p.code(c)
		b.s.Members.prefer(&p)
	case recordQuota:
		var q SetQuota
		q.code(c)
		b.s.quotas[q.Group] = q.Bytes
	case recordMinuteRule:
		var r SetMinuteRule
		r.code(c)
		b.s.rules[r.Group] = r.Rule
	case recordRoster:
		b.s.roster.code(c)
	case recordMachine:
		b.machine(c)
	case recordMachineEntry:
		b.machineRecord(c)
	case recordHostEntry:
		b.hostRecord(c)
	case recordOwners:
		b.owners(c)
	case recordUpgrade:
		b.s.upgrade.code(c)
	case recordLeafKey:
		var k SetLeafKey
		k.code(c)
		b.s.leafKey = k.Key
	case recordDefaults:
		b.s.defaults.code(c)
	case recordMinimum:
		b.s.minimum.code(c)
	case recordDefaultJournal:
		b.s.defaults.codeJournal(c)
	case recordOrigin, recordShift, recordLock, recordRefusal, recordJournal, recordAssembled:
		b.retention(typ, c)
	default:
		return fmt.Errorf("%w: unknown snapshot record %d", ErrBadEncoding, typ)
	}

	if c.err == nil && len(c.b) > 0 {
		c.fail("snapshot record %d is longer than its fields", typ)
	}
	return c.err
}

// retention reads what writeRetention wrote.
func (b *builder) retention(typ byte, c *coder) {
	switch {
	case b.g == nil:
		c.fail("snapshot record %d outside a group", typ)
	case typ == recordOrigin:
		b.g.codeOrigin(c)
	case typ == recordLock:
		b.g.lock.code(c)
	case typ == recordRefusal:
		b.g.lock.codeRefusal(c)
	case typ == recordJournal:
		b.g.codeJournal(c)
	case typ == recordAssembled:
		b.g.codeAssembled(c)
	default:
		var s shift
		s.code(c)
		b.g.shifts = append(b.g.shifts, s)
	}
}

func (b *builder) point(p point, delta bool) error {
	if b.g == nil || int(p.timeline) >= len(b.g.timelines) {
		return fmt.Errorf("%w: point %d outside a group or timeline", ErrBadEncoding, p.number)
	}

	packs, err := chain.Packs([]byte(p.commit))
	if last, ok := b.g.tree.Back(); !delta {
		_, err = chain.DecodeCommit([]byte(p.commit))
	} else if !chain.IsDelta(p.commit) || !ok || !packedLess(last, packedPoint{timeline: p.timeline, end: p.end}) {
		err = errors.New("the commit is not a delta, or its base is missing")
	}

	if err != nil {
		return fmt.Errorf("%w: point %d: %w", ErrBadEncoding, p.number, err)
	}
	if p.number > b.g.released {
		b.s.Packs.reference(packs)
	}
	if p.hidden {
		b.g.hidden++
	}

	if b.s.Level() >= LevelDeltas || delta {
		b.g.tree.Set(b.g.pack(p))
	} else {
		b.g.insert(p)
	}

	b.g.noteIfStoredAsStaged(p)
	return nil
}

// finish completes the group whose records have been read.
func (b *builder) finish() {
	if b.g == nil {
		return
	}
	if p, ok := b.g.tree.Back(); ok {
		e := b.g.entry(p)
		b.g.head, b.g.headTime = e.Point, e.Time
		b.g.newest = newest{p, e.Data, e.Point.Digest}
	}
	b.g = nil
}
