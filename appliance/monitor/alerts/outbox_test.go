package alerts

import (
	"testing"
	"time"
)

func TestNodeDropsOnlyMailsThatAnotherHasDelivered(t *testing.T) {
	now := time.Now()
	said := func(state string, minutes time.Duration) SentMail {
		return SentMail{"site", state, now.Add(minutes * time.Minute)}
	}

	for name, c := range map[string]struct {
		peer, own []SentMail
		dropped   bool
	}{
		"the other node cannot send":     {nil, nil, false},
		"it has sent the next stage too": {[]SentMail{said("lost", 0), said("over", 1)}, nil, true},
		"while this node was down":       {[]SentMail{said("lost", -60)}, []SentMail{said("over", -90)}, true},
		"an earlier incident":            {[]SentMail{said("lost", -60), said("over", -30)}, nil, false},
		"whose end this node has mailed": {[]SentMail{said("lost", -60)}, []SentMail{said("over", -30)}, false},
		"another topic or mailbox":       {[]SentMail{{"other", "lost", now}}, nil, false},
	} {
		o := Outbox{sent: c.own, peers: []Peer{{Sent: c.peer}}}
		if got := o.sentByPeer(said("lost", 0)); got != c.dropped {
			t.Errorf("%s: dropped is %t", name, got)
		}
	}
}
