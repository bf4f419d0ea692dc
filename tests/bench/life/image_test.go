package life

import (
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"

	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
)

// createImage creates the VM's disk, fills its first half with this computer's programs and
// libraries, and returns the checksum of that half. Each repetition of the programs maps their
// bytes differently, so that it compresses alike and shares nothing with the others.
func (s *site) createImage() uint32 {
	programs := []byte(s.run("sh", "-c", "tar -cf - --sort=name /usr/lib/*-linux-gnu /usr/bin /usr/share 2>/dev/null | head -c 512M"))
	copy(programs, vmtest.BootSector())
	raw, err := os.Create(s.path("raw"))
	s.must(err)
	defer os.Remove(raw.Name())
	defer raw.Close()

	sum, rng := crc32.NewIEEE(), rand.New(rand.NewPCG(1, 1))
	for left := s.size; left > 0; left -= int64(len(programs)) {
		_, err := io.MultiWriter(raw, sum).Write(programs[:min(left, int64(len(programs)))])
		s.must(err)
		var table [256]byte
		for from, to := range rng.Perm(255) {
			table[from+1] = byte(to + 1)
		}
		for i, b := range programs {
			programs[i] = table[b]
		}
	}

	s.must(raw.Truncate(2 * s.size))
	s.run("qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw.Name(), s.path("web.qcow2"))
	return sum.Sum32()
}

// standbyChecksum returns the checksum of the first half of the standby disk.
func (s *site) standbyChecksum() uint32 {
	f, err := os.Open(s.standby())
	s.must(err)
	defer f.Close()
	sum := crc32.NewIEEE()
	_, err = io.CopyBuffer(sum, io.LimitReader(f, s.size), make([]byte, 1<<20))
	s.must(err)
	return sum.Sum32()
}

// compareWithStandby fails unless the standby disk equals the VM's disk.
func (s *site) compareWithStandby() {
	s.run("qemu-img", "compare", "--force-share", "-F", "raw", s.image(), s.standby())
}
