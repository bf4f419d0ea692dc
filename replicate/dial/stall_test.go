package dial

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestOnlyABlackHoleResetsTheConnection(t *testing.T) {
	const never = 100
	for name, c := range map[string]struct {
		step func(info *unix.TCPInfo, sample int)
		want int // the sample that resets the connection
	}{
		"an outage": {func(i *unix.TCPInfo, _ int) { i.Retransmits++ }, never},
		"acknowledgements from before an outage": {func(i *unix.TCPInfo, _ int) {
			i.Retransmits++
			i.Segs_in = 9
		}, never},
		"requests arrive while replies are lost": {func(i *unix.TCPInfo, _ int) {
			i.Retransmits++
			i.Segs_in++
		}, 2 + blackHoleTimeouts},
		"a very lossy line": {func(i *unix.TCPInfo, sample int) {
			i.Retransmits = uint8(sample % 5)
			i.Segs_in++
			i.Bytes_acked = uint64(sample / 5)
		}, never},
	} {
		var watch stallWatch
		var info unix.TCPInfo
		sample := 1
		for ; sample < never; sample++ {
			c.step(&info, sample)
			if watch.blackHole(&info) {
				break
			}
		}
		if sample != c.want {
			t.Errorf("%s: reset at sample %d, want %d", name, sample, c.want)
		}
	}
}

// A long retransmission timeout is normal behind a deep queue, but not soon after an outage.
func TestInflatedTimeoutResetsTheConnection(t *testing.T) {
	var watch stallWatch
	now := time.Now()
	waiting := &unix.TCPInfo{Unacked: 1, Rto: 12e6, Last_data_sent: 2500}
	if watch.waitsTooLong(waiting, now) {
		t.Error("a connection is reset without an earlier outage")
	}
	if watch.waitsTooLong(&unix.TCPInfo{Unacked: 1, Rto: 120e6, Last_data_sent: 2500, Retransmits: 8}, now) {
		t.Error("a connection is reset during its first outage")
	}
	if watch.waitsTooLong(&unix.TCPInfo{Unacked: 1, Rto: 12e6, Last_data_sent: 100}, now) {
		t.Error("a connection is reset while it sends")
	}
	if !watch.waitsTooLong(waiting, now) || watch.waitsTooLong(waiting, now.Add(2*inflatedTime)) {
		t.Error("a connection that waits must be reset soon after an outage, and only then")
	}
}
