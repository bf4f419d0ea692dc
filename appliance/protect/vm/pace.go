package vm

import "time"

// pace limits the work of one backup job.
type pace struct {
	jobTime time.Duration // within which its steps should end
	overrun time.Duration // beyond jobTime, after which a step is abandoned
	step    int64         // bytes
}

const stepMin, stepMax = 1 << 20, 32 << 20

// defaultPace ends a job well within the 30 s for which libvirt lets an administrator's command
// wait.
var defaultPace = pace{jobTime: 15 * time.Second, overrun: 7 * time.Second, step: stepMax}

// sendCounts describes the changes that a job had to send, in bytes.
type sendCounts struct{ inherited, sent, left int64 }

// losing reports whether the guest writes nearly as fast as the jobs send.
func (b sendCounts) losing() bool {
	return b.inherited > 0 && b.sent > 0 && b.left > 0 && b.inherited-b.left < b.sent/4
}

// after returns the pace for the next job. A round ends with a job that sends all changes, so the
// jobs must become longer if the guest writes nearly as fast as they send.
func (p pace) after(b sendCounts, overran bool) pace {
	if overran {
		p.step = max(p.step/8, stepMin)
	} else {
		p.step = min(2*p.step, stepMax)
	}
	if b.losing() {
		p.jobTime *= 2
	}
	return p
}
