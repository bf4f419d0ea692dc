package site

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/testenv"
	"github.com/weirstor/weir/tests/testenv/mailbox"
)

// TestMailsOfALostSite gets through the loss and return of two hosts with the commands in the
// mails. Three nodes have the same recipient, one of them restarts, and the gateway on the standby
// host has a problem of its own.
//
//weir:full-only
func TestMailsOfALostSite(t *testing.T) {
	box, s := mailbox.Start(t), newSite(t, newLab(t))
	st, err := s.api(node).Status(t.Context())
	s.must(err)

	for name, h := range map[string]*host{"web": s.first, "db": s.second} {
		s.newVM(name, h)
		h.Virsh(t, "start", name)
		s.protectOn(h, name, "--every", "10s", "--standby", s.named("disks"))
	}

	s.repeat(node, "recovery", "set", s.planFile())
	s.awaitReady()
	s.awaitStage(node, api.SiteUntested)

	for _, name := range []string{node, "p2", "p3"} {
		if name != node {
			s.tool(s.binary, "cert", "issue", "--ca", s.named("certs/ca"), "--out", s.named("certs/"+name), "--role", "node", "--name", name)
			s.launch(name, "provider", "--listen", testenv.Address(t), "--join", st.Addresses.Provider)
		}
		_, err := client.Do(t.Context(), s.api(name), calls.AddAlertReceiver, calls.With[api.ReceiverCreate]{Body: box.Receiver()})
		s.must(err)
	}

	s.repeat(node, "cluster", "site", "standby", "--node", "p2", "--node", "p3")

	expected := 0
	mailed := func(subject string) (body string) {
		expected++

		s.await("a mail says: "+subject, func() error {
			all := box.Mails()
			i := slices.IndexFunc(all, func(m mailbox.Mail) bool { return strings.Contains(m.Subject, subject) })
			if i < 0 {
				return fmt.Errorf("mails: %q", all)
			}
			body = all[i].Body
			return nil
		})

		t.Logf("%s\n%s", body, s.weir(node, "status"))
		return body
	}

	s.awaitStage("p3", api.SiteUntested)
	s.kill("gw1")
	s.kill("gw2")
	s.weir(node, s.printed(mailed("Hosts gw1 and gw2 are unreachable"), "weir")...)
	mailed("The failover has finished")
	s.kill(node)
	s.boot(node)

	s.kill("dr")
	dr := s.daemons["dr"]
	dr.Spec.Args = append(dr.Spec.Args, "--config", s.file("yaml", []byte("alerts: {rules: {capacity: {limit: 0.000001, for: 1s}}}\n")))
	s.boot("dr")
	mailed("firing: capacity dr:")

	s.boot("gw1")
	s.boot("gw2")
	mailed("still at the standby site")
	s.awaitStage("gw1", api.SiteHostBack)
	s.awaitStage("gw2", api.SiteHostBack)
	t.Log(s.weir("gw1", "status"), s.weir("dr", "status"))
	time.Sleep(75 * time.Second) // longer than a node holds back an alert without an explanation

	for _, v := range s.vms {
		s.standby.Virsh(t, "destroy", v.machine) // it has no operating system that could shut down
	}

	s.repeat(node, strings.Fields(s.awaitStage(node, api.SiteHostBack).Command)[1:]...)
	for _, done := range []chan result{s.begin("gw1", "failback", "--plan", plan, "--yes"), s.begin("gw2", "failback", "--plan", plan, "--yes")} {
		s.must((<-done).err)
	}

	mailed("The failback has finished")

	time.Sleep(100 * time.Second) // until the alerts have resolved, and the third node has had its turn
	st, err = s.api("dr").Status(t.Context())
	s.must(err)

	if all := box.Mails(); len(all) != expected+len(st.Space)-1 {
		t.Errorf("got %d mails, want one for each stage and for each full file system: %q", len(all), all)
	}

	report := s.weir("p2", "report")
	t.Log(report)

	for _, want := range []string{"web gw1 protected", "db gw2 protected", "gateway dr reports", "gw2: " + s.named("gw2"), "p3: " + s.named("p3")} {
		if !strings.Contains(strings.Join(strings.Fields(report), " "), want) {
			t.Errorf("the report lacks %q", want)
		}
	}
}

func (s *site) awaitStage(daemon string, stage api.SiteStage) (found *api.Situation) {
	s.t.Helper()
	s.await(daemon+" is at the stage "+string(stage), func() error {
		st, err := s.api(daemon).Status(s.t.Context())
		if found = st.Situation; err == nil && (found == nil || found.Stage != stage) {
			err = fmt.Errorf("situation: %+v", found)
		}
		return err
	})
	return found
}
