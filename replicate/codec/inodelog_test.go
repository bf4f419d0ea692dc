package codec

import (
	"testing"

	"github.com/weirstor/weir/intercept/ident"
)

// TestInodeLogsAreBounded fills the logs of several volumes beyond their limits. Removing a volume
// frees its share.
func TestInodeLogsAreBounded(t *testing.T) {
	s := inodeLogs{of: map[ident.VolumeID]*inodeLog{}}
	var changes []VolumeChange
	for v := range byte(3) {
		l := &inodeLog{at: map[uint64]logItem{}, pieces: map[uint64]int64{}}
		s.of[volumeID(v)] = l
		changes = append(changes, VolumeChange{Volume: volumeID(v)})
		for n := range uint64(inodeLogMax + 10) {
			s.add(l, logItem{inode: n, change: 5, addr: 1})
		}
		s.add(l, logItem{inode: 7, change: 6, addr: 2})
		s.add(l, logItem{inode: 7, change: 4, addr: 3})
		if want := min(inodeLogMax, inodeLogsMax-int(v)*inodeLogMax); len(l.at) != want || want > 0 && l.at[7].addr != 2 {
			t.Errorf("volume %d: %d inodes, want %d; inode 7 at %d", v, len(l.at), want, l.at[7].addr)
		}
	}

	if s.known != inodeLogsMax {
		t.Errorf("%d known, want %d", s.known, inodeLogsMax)
	}

	s.keep(changes[1:])
	if len(s.of) != 2 || s.known != inodeLogsMax-inodeLogMax {
		t.Errorf("%d logs, %d inodes are left", len(s.of), s.known)
	}

	s.add(s.of[volumeID(2)], logItem{inode: 1})
	if len(s.of[volumeID(2)].at) != 1 {
		t.Error("a volume that left made no room")
	}

	s.addRun(s.of[volumeID(2)], logRun{first: 5, n: 3, at: 7})
	s.addRun(s.of[volumeID(2)], logRun{first: 6, n: 3, at: 9})
	if l := s.of[volumeID(2)]; len(l.pieces) != 4 || l.pieces[6] != 9 || s.known != inodeLogMax+1+4 {
		t.Errorf("pieces %v, %d known", l.pieces, s.known)
	}

	s.keep(nil)
	if len(s.of) != 0 || s.known != 0 {
		t.Errorf("%d logs, %d known of no volumes", len(s.of), s.known)
	}
}
