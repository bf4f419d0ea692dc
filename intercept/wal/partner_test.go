package wal

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
)

// pairedDisk is the disk of a gateway in a pair.
type pairedDisk struct {
	*vfstest.Mem
	partner *vfstest.Mem // nil while it is off
	saved   strings.Builder
	synced  bool
}

func (d *pairedDisk) InPair() bool { return true }

func (d *pairedDisk) ReadPartner(name string, p []byte, off int64) bool {
	if d.partner == nil {
		return false
	}
	if f, err := d.partner.Open(name); err == nil {
		defer f.Close()
		_, _ = f.ReadAt(p, off) // the rest stays zero
	}
	return true
}

func (d *pairedDisk) SaveDropped(_ string, segment []byte, synced bool) error {
	d.synced = d.synced || synced
	return Dump(&d.saved, segment)
}

func (d *pairedDisk) Open(name string) (vfs.File, error) {
	f, err := d.Mem.Open(name)
	if err != nil {
		return nil, err
	}
	return pairedFile{f, d, name}, nil
}

type pairedFile struct {
	vfs.File
	disk *pairedDisk
	name string
}

func (f pairedFile) ReadPartner(p []byte, off int64) bool { return f.disk.ReadPartner(f.name, p, off) }

func (f pairedFile) PostponeLoss(bool) bool { return false }

func (f pairedFile) Repair(p []byte, off int64) error {
	_, err := f.WriteAt(p, off)
	return err
}

// recoverOn returns the log on d, and the IDs of its writes.
func (f *fixture) recoverOn(d *pairedDisk) (log *Log, writes []byte) {
	opt := f.options()
	opt.FS = d

	log, _, err := Recover(opt, f.start, func(r *Record) error {
		if id := byte(r.Off >> 20); bytes.Equal(r.Payload, payload(id, int(r.Len))) {
			writes = append(writes, id)
		}
		return nil
	})
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { _ = log.Abandon() })
	return log, writes
}

// One disk loses the last synced writes, and leaves no trace of them.
func TestPartnerHasTheEndOfTheLog(t *testing.T) {
	all := []byte{1, 2, 3, 4}
	f := newFixture(t)
	var earlier []*vfstest.Mem
	for _, id := range all {
		earlier = append(earlier, f.fs.IfPowerLost())
		f.mustAppend(id, 5000)
		f.sync()
	}

	for kept, disk := range earlier {
		d := &pairedDisk{Mem: disk.IfPowerLost(), partner: f.fs}
		if _, got := f.recoverOn(d); !bytes.Equal(got, all) {
			t.Errorf("with the partner, %d writes become %v", kept, got)
		}
		if _, got := f.recoverOn(&pairedDisk{Mem: d.IfPowerLost()}); !bytes.Equal(got, all) {
			t.Errorf("after a loss of power, the fetched writes are %v", got)
		}

		d = &pairedDisk{Mem: disk}
		log, _ := f.recoverOn(d)
		if log.SaveDropped() == nil {
			t.Error("a resync may continue without the partner's answer")
		}

		d.partner = f.fs
		err := errors.Join(log.SaveDropped(), log.SaveDropped())
		if lost := len(all) - kept; err != nil || strings.Count(d.saved.String(), " write ") != lost || d.synced != (lost > 1) {
			t.Errorf("%d lost writes: error %v, known to be synced: %v, saved:\n%s", lost, err, d.synced, &d.saved)
		}
	}
}

func TestHeadersAreRepairedFromThePartner(t *testing.T) {
	f := newFixture(t)
	f.mustAppend(1, 5000)
	second := int64(f.mustAppend(2, 5000).Records[0].Pos % testSegment)
	f.sync()
	d, name := &pairedDisk{Mem: f.fs.IfPowerLost(), partner: f.fs}, (*f.log.live.Load())[0].name
	log, _ := f.recoverOn(d)

	if err := errors.Join(d.Corrupt(name, offHdrNumber, 1), d.Corrupt(name, second+offOff, 1)); err != nil {
		t.Fatal(err)
	}

	log.RepairHeaders(name, second/PageBytes*PageBytes, PageBytes)
	if _, got := f.recoverOn(&pairedDisk{Mem: d.AfterKill()}); len(got) != 2 {
		t.Errorf("the log has the writes %v", got)
	}
}

func FuzzUncheckedEnd(f *testing.F) {
	f.Add([]byte(`{"seq": 1, "off": 4096, "segments": [{"file": "log-000000.seg", "number": 1, "incarnation": 7}]}`))
	f.Add([]byte(`{"off": 4294967295, "segments": [{}]}`))
	f.Fuzz(func(t *testing.T, content []byte) {
		x, path := newFixture(t), "/log/"+uncheckedPrefix+"1"
		if err := errors.Join(durable.On(x.fs).Create(path, content), x.log.checkEnd(&pairedDisk{Mem: x.fs, partner: x.fs}, path)); err != nil {
			t.Fatal(err)
		}
	})
}
