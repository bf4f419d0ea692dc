package hypervisor

import "testing"

func TestReclaimableARC(t *testing.T) {
	const header = "9 1 0x01 147 39984 5170000000 91000000000\nname   type data\n"
	for stats, want := range map[string]int64{
		"": 0,
		header + "c_min  4 1000\nc_max  4 9000\nsize   4 8000\nl2_size 4 50000\n": 7000,
		header + "c_min  4 1000\nsize   4 200\n":                                  0,
	} {
		if got := reclaimableARC(stats); got != want {
			t.Errorf("%q: got %d, want %d", stats, got, want)
		}
	}
}
