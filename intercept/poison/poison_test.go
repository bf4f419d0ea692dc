package poison

import (
	"bytes"
	"errors"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target"
)

func TestRead(t *testing.T) {
	v := ident.NewVolumeID()
	content := bytes.Repeat([]byte{7}, 8*SectorBytes)
	Fill(v, content[2*SectorBytes:4*SectorBytes])
	Fill(ident.NewVolumeID(), content[6*SectorBytes:7*SectorBytes])

	read := func(p []byte, off int64) error {
		copy(p, content[off:])
		return nil
	}

	for _, c := range []struct{ asked, lost target.Range }{
		{asked: target.Range{Len: 1024}},
		{asked: target.Range{Off: 1000, Len: 24}},
		{asked: target.Range{Off: 2048, Len: 2048}}, // has the poison of another volume
		{target.Range{Len: 4096}, target.Range{Off: 1024, Len: 1024}},
		{target.Range{Off: 1000, Len: 25}, target.Range{Off: 1024, Len: 512}},
		{target.Range{Off: 2047, Len: 1}, target.Range{Off: 1536, Len: 512}},
	} {
		p := make([]byte, c.asked.Len)
		err := Read(v.Recreated(), read, p, c.asked.Off)
		var medium *target.MediumError
		if c.lost.Len == 0 && (err != nil || !bytes.Equal(p, content[c.asked.Off:c.asked.End()])) ||
			c.lost.Len > 0 && (!errors.As(err, &medium) || !errors.Is(err, ErrLost) || medium.Off != c.lost.Off || medium.Len != c.lost.Len) {
			t.Errorf("read of %v: %v, want the lost range %v", c.asked, err, c.lost)
		}
	}
}

// Stored points depend on the text.
func TestSectorIsStable(t *testing.T) {
	want := "WEIRGONE 3e7077fd2f66d6: the content of this sector is lost\n"
	if got := sector(ident.VolumeID{}); len(got) != 512 || string(bytes.TrimRight(got, "\x00")) != want {
		t.Errorf("got %q, want %q and zeroes", got, want)
	}
}
