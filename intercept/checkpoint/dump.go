package checkpoint

import (
	"fmt"
	"io"
)

// Dump prints the checkpoint file in b in human-readable form: the state in each valid slot, and
// the error for each invalid one.
func Dump(w io.Writer, b []byte) error {
	for slot := range 2 {
		from := min(slot*SlotBytes, len(b))
		s, err := DecodeSlot(b[from:min(from+SlotBytes, len(b))])
		if err != nil {
			fmt.Fprintf(w, "slot %d: %v\n", slot, err)
			continue
		}
		fmt.Fprintf(w, "slot %d: generation %d\n", slot, s.Generation)
		s.dump(w)
	}
	return nil
}

// DumpBackup prints the backup file in b in human-readable form.
func DumpBackup(w io.Writer, b []byte) error {
	if _, synced := decodeSyncMark(b); synced != 0 {
		fmt.Fprintf(w, "the log is synced up to %d\n", synced)
	}
	s, err := DecodeSlot(b[min(BackupSlotOffset, len(b)):])
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "copy of generation %d\n", s.Generation)
	s.dump(w)
	return nil
}

func (s *State) dump(w io.Writer) {
	fmt.Fprintf(w, "  group %s, timeline %s, segments of %d bytes\n", s.Group, s.Timeline, s.SegmentBytes)
	fmt.Fprintf(w, "  the log begins with record %d at position %d; synced up to %d\n", s.Start.Seq, s.Start.Pos, s.Start.Synced)
	for _, c := range s.Start.Cuts {
		fmt.Fprintf(w, "  segment %d was ended at %d; record %d is in segment %d\n", c.Segment, c.End, c.Seq, c.Next)
	}

	fmt.Fprintf(w, "  committed %s\n", s.Committed)
	if s.Sent != nil {
		fmt.Fprintf(w, "  sent, outcome not known: %s, from record %d on\n", s.Sent.Point, s.Sent.First)
	}

	for _, h := range s.Shadows {
		fmt.Fprintf(w, "  shadow %d keeps the state at %d %q, %d volumes\n", h.ID, h.End, h.Name, len(h.Volumes))
	}

	for i := range s.Volumes {
		v := &s.Volumes[i]
		fmt.Fprintf(w, "  volume %d %q: %s, %d bytes in blocks of %d, state %s\n", v.Number, v.Name, v.ID, v.Size,
			v.BlockSize, s.States[v.ID])

		if h := s.Hashings.Of(v.Number); !h.Stale.Empty() {
			fmt.Fprintf(w, "    leaves with %s; those of blocks %d to %d may be stale\n", h.Scheme, h.Stale.From, h.Stale.To-1)
		} else if s.Hashings.keyed() {
			fmt.Fprintf(w, "    leaves with %s\n", h.Scheme)
		}
	}

	for _, t := range s.Tables {
		of := "the base"
		if t.Shadow != NoShadow {
			of = fmt.Sprint("shadow ", t.Shadow)
		}
		fmt.Fprintf(w, "  leaf table of %s of volume %d: generation %d, %d pages\n", of, t.Volume, t.Mark.Generation, t.Mark.Pages)
	}

	for _, m := range s.Maps {
		fmt.Fprintf(w, "  first-sync map of volume %d at %d\n", m.Volume, m.End)
	}
}
