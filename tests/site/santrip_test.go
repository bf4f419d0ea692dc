package site

import (
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// sanDepartures are the ways in which attached volumes get to the standby site. The round trips use
// them in turn.
var sanDepartures = []func(*san){
	(*san).loseGateway,
	(*san).loseSite,
	(*san).cutoverVolumes,
	(*san).serveEarlierPoint,
	(*san).serveByForce,
}

// roundTrip takes the volumes to the standby site and brings them home, and changes them at each
// step.
func (s *san) roundTrip(depart func(*san)) {
	s.change()
	s.commit()
	s.addStandbyDisks()
	s.awaitReady()
	s.awaitOK()

	depart(s)
	s.expectAt(s.standby.gateway)
	s.change()
	s.commit()
	s.boot(sanGateway)

	if away := s.vmsWhere((*vm).away); len(away) > 0 {
		s.failBack(selection{vms: away})
	} else {
		s.failBackVolumes()
	}

	s.expectAt(sanGateway)
	s.expectCleanedUp()
	s.expectPlaces()
	s.checkNoRefusedDeletion()
	s.totals.volumeTrips++
	s.log("passed round trip of volumes", fmt.Sprint(s.totals.volumeTrips))
}

// loseGateway kills the gateway while it has an attached host and unsent writes, and follows the
// node's advice.
func (s *san) loseGateway() {
	v := s.volumes[0]
	sent := slices.Clone(v.content)
	s.kill(node)
	host := v.attach(1)
	host.write()
	s.kill(sanGateway)
	host.powerOff()
	v.content = sent
	s.boot(node)
	s.runDisturbed(s.awaitAdvice(1)...)
}

// loseSite fails the whole plan over, with its VM.
func (s *san) loseSite() {
	s.failOver(failover{selection: selection{vms: s.vms}, lost: true, alsoLost: sanGateway})
}

// cutoverVolumes makes a planned move, which must keep the writes that were not sent yet.
func (s *san) cutoverVolumes() {
	s.useVolumes()
	s.runDisturbed("migrate", "cutover", "--plan", plan, "--host", sanGateway)
}

func (s *san) serveEarlierPoint() {
	snapshot := fmt.Sprint("good", s.number())
	v := s.volumes[0]
	s.weir(sanGateway, "snapshot", "create", v.name+"@"+snapshot)
	good := slices.Clone(v.content)
	v.use()
	v.changeAccess() // the newest secret applies, and not that of the snapshot
	s.commit()
	v.content = good
	s.runDisturbed("failover", v.name, "--serve", "--force", "--at", snapshot)
	s.runDisturbed("failover", "share", "--serve", "--force")
}

func (s *san) serveByForce() { s.runDisturbed("failover", sanGateway, "--serve", "--force") }

// runDisturbed runs a command at the node, and may kill a daemon of the standby site meanwhile.
// Only then may it repeat the command.
func (s *san) runDisturbed(command ...string) {
	if s.coin() {
		s.weir(node, command...)
		return
	}
	done := s.begin(node, command...)
	time.Sleep(s.upTo(3 * time.Second))
	s.restart(s.oneOf(node, s.standby.gateway))
	if r := <-done; r.err != nil {
		s.repeat(node, command...)
	}
}

// stageCrash is the kill of a daemon at a stage of a failback.
type stageCrash struct{ stage, daemon string }

// nextCrash returns each combination once before it repeats any.
func (s *san) nextCrash() stageCrash {
	if len(s.dueCrashes) == 0 {
		for _, stage := range stages[:len(stages)-1] {
			for _, daemon := range []string{node, sanGateway, s.standby.gateway} {
				s.dueCrashes = append(s.dueCrashes, stageCrash{stage, daemon})
			}
		}
	}
	next := pick(s.site, s.dueCrashes)
	s.dueCrashes = without(s.dueCrashes, next)
	return next
}

// failBackVolumes starts a failback, and then runs only the commands that it prints. Hosts write
// until the failback waits for them.
func (s *san) failBackVolumes() {
	crash := s.nextCrash()
	f := &failback{site: s.site, commands: map[string]chan result{}, crashAt: crash.stage, victim: crash.daemon}
	start := []string{"failback", "--plan", plan}
	s.repeat(node, append(start, "--hold")...)
	f.reach(api.StageHeld)
	s.change()

	if s.oneIn(4) {
		s.repeat(node, append(start, "--cancel")...)
		s.expectAt(s.standby.gateway)
		s.repeat(node, start...)
	}

	if crash.daemon != s.standby.gateway { // the host would lose its connection
		host := pick(s.site, s.volumes).attach(1)
		f.reach(api.StageStopping)
		host.write()
		host.detach()
	}

	f.reach(api.StageDone)
}
