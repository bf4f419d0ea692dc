package analyze

import "testing"

func TestSavingText(t *testing.T) {
	for saved, want := range map[float64]string{
		0.42:   "42 % saved",
		0:      "0 % saved",
		-0.001: "0 % saved",
		-0.03:  "3 % more",
	} {
		if got := savingText(saved); got != want {
			t.Errorf("%v is shown as %q, want %q", saved, got, want)
		}
	}
}
