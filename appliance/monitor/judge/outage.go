package judge

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// checkOutage reports a machine at the standby site that should run and does not.
func (j *judgement) checkOutage() {
	live := j.record.GetLive()
	if live.GetOutage() == "" || live.GetRunning() {
		return
	}

	virsh := shell.Join("virsh", "-c", live.GetLibvirt())
	domain := shell.Word(live.GetDomain())
	j.add(finding{
		effect: atRisk,
		rule:   api.RuleMachine,
		nextAt: j.out.Live.Where(),
		text:   "machine " + j.out.Name + " is down at the standby site, because " + live.GetOutage(),
		action: api.Steps(api.Step("to start it, run on "+j.out.Live.Where(), virsh+" start "+domain),
			api.Step("if it should stay off", virsh+" autostart --disable "+domain)),
	})
}
