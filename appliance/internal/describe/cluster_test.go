package describe

import "testing"

func TestPlainError(t *testing.T) {
	for text, want := range map[string]string{
		`rpc error: code = Unavailable desc = connection error: desc = "transport: Error while dialing: dial tcp 10.0.0.7:7480: connect: connection refused"`: "dial tcp 10.0.0.7:7480: connect: connection refused",
		"rpc error: code = DeadlineExceeded desc = context deadline exceeded":                                                                                 "context deadline exceeded",
		"it is another node": "it is another node",
		"":                   "",
	} {
		if got := plainError(text); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
