package slots

import "testing"

func TestOlder(t *testing.T) {
	inOrder := []string{"0.1.0~rc1", "0.1.0", "0.1.0-1", "0.1.0-2", "0.1.0+fix", "0.1.1", "0.2", "0.9.9", "0.10.0", "1a", "1.0~~", "1.0~", "1.0", "9.0.1", "10"}
	for i, a := range inOrder {
		for j, b := range inOrder {
			if Older(a, b) != (i < j) {
				t.Errorf("%s before %s: %v", a, b, !(i < j))
			}
		}
	}
	if Older("1.0", "1.00") || Older("1.00", "1.0") || newest("", "1") != "1" || newest("1", "") != "1" || newest("2", "10") != "10" {
		t.Error("equal numbers, or the newest of two")
	}
}
