package harness

import "testing"

func TestOnlyFirstPacketsCountAsConnects(t *testing.T) {
	for flags, want := range map[byte]bool{0x02: true, 0xc2: true, 0x12: false, 0x10: false, 0x04: false} {
		packet := make([]byte, 40)
		packet[0], packet[9], packet[33] = 0x45, 6, flags
		if isSYN(packet) != want || isSYN(packet[:33]) {
			t.Errorf("TCP flags %#x: want %v, and false for a truncated packet", flags, want)
		}
	}
}
