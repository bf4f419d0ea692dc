package outcome

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// administration describes the calls for users, alerts, jobs and the cluster.
func administration() []describer {
	return []describer{
		call(calls.CreateUser, func(_ calls.With[api.UserCreate], u api.User) Outcome {
			return say(OK, "User %s is added, with the role %s.", u.Name, u.Role)
		}),
		call(calls.ChangeUser, func(in calls.ChangeUserIn, u api.User) Outcome {
			if in.Body.Password != "" {
				return say(OK, "User %s has the new password, and must log in again.", u.Name)
			}
			return say(OK, "User %s has the role %s.", u.Name, u.Role)
		}),
		call(calls.DeleteUser, func(in calls.OfUser, _ calls.None) Outcome { return say(OK, "User %s is removed.", in.User) }),
		call(calls.ChangePassword, func(calls.With[api.PasswordChange], calls.None) Outcome {
			return say(OK, "Your password is changed, and your other sessions have ended.")
		}),
		call(calls.CreateToken, func(_ calls.With[api.TokenCreate], t api.TokenCreated) Outcome {
			return say(OK, "Token %s is created, with the role %s.", t.Token.Name, t.Token.Role)
		}),
		call(calls.DeleteToken, func(calls.OfToken, calls.None) Outcome { return say(OK, "The token is revoked.") }),

		call(calls.TestAlerts, alertsTested),
		call(calls.AddAlertReceiver, func(_ calls.With[api.ReceiverCreate], r api.AlertReceiver) Outcome {
			return say(OK, "Alerts are now also sent to %s.", r.Text())
		}),
		call(calls.RemoveAlertReceiver, func(in calls.OfReceiver, _ calls.None) Outcome {
			return say(OK, "Receiver %s is removed.", in.Receiver)
		}),
		call(calls.CancelJob, jobCanceled),

		call(calls.CreateJoinToken, func(_ calls.With[api.JoinTokenCreate], t api.JoinToken) Outcome {
			return say(OK, "The token is created. It admits one %s until %s.", t.Role, api.TimeText(t.Expires))
		}),
		call(calls.ReplaceNode, func(in calls.ReplaceNodeIn, _ api.Placement) Outcome {
			return say(OK, "Node %s is removed from the cluster. Add a node in its place.", in.Node)
		}),
		call(calls.RemoveNode, func(in calls.RemoveNodeIn, _ api.Cluster) Outcome { return say(OK, "Node %s is removed.", in.Node) }),
		call(calls.ChangeSite, siteChanged),
	}
}

func alertsTested(_ calls.None, test api.AlertTest) Outcome {
	var accepted, failures []string
	for _, r := range test.Receivers {
		if r.Error == "" {
			accepted = append(accepted, r.Text())
		} else {
			failures = append(failures, r.Text()+" has failed: "+r.Error)
		}
	}

	if len(accepted) == 0 {
		return say(Failed, "No receiver has accepted the test message.").but(failures...)
	}
	return say(OK, "The test message was accepted by %s.", english.WordSeries(accepted, "and")).but(failures...)
}

func jobCanceled(_ calls.OfJob, j api.Job) Outcome {
	switch j.State {
	case api.JobRunning:
		return say(Begun, "The job was asked to stop. Its state shows when it has ended.")
	case api.JobCancelled:
		return say(OK, "The job is canceled.")
	}
	return say(Warning, "The job had already ended. Its state is %s.", j.State)
}

func siteChanged(in calls.With[api.SiteChange], sites api.SiteList) Outcome {
	i := slices.IndexFunc(sites.Items, func(s api.Site) bool { return s.Name == in.Body.Name })
	if i < 0 {
		return say(OK, "Site %s has no members.", in.Body.Name)
	}

	site := sites.Items[i]
	var members []string
	for _, name := range site.Gateways {
		members = append(members, "gateway "+name)
	}
	for _, name := range site.Nodes {
		members = append(members, "node "+name)
	}

	out := say(OK, "Site %s has %s.", site.Name, english.WordSeries(members, "and"))
	if len(site.Nodes) == 0 {
		return out.and("It has no node, so its gateways do not serve volumes after a failover.")
	}
	return out
}

// appliance describes the calls for an appliance and for a pair of gateways.
func appliance() []describer {
	const seeTop, logIn = "The top of this page shows the result.", "This page asks you to log in when it is back."
	return []describer{
		call(calls.GrowDataDisk, func(_ calls.None, d api.SystemDisk) Outcome {
			return say(OK, "The added space is in use, and %s are free.", size(int64(d.FreeBytes))).but(d.Error)
		}),
		call(calls.InstallUpdate, func(_ calls.InstallUpdateIn, v api.SystemVersions) Outcome {
			return say(OK, "The update is installed. Restart the appliance to use version %s.", v.Next)
		}),
		call(calls.RollBackSystem, func(_ calls.None, v api.SystemVersions) Outcome {
			return say(OK, "Version %s runs after the next restart.", v.Next)
		}),
		call(calls.SetSystemClock, func(_ calls.With[api.ClockSetting], c api.SystemClock) Outcome {
			return say(OK, "The clock is set to %s. You may have to log in again.", api.TimeText(c.Time))
		}),
		setting(calls.SetTimeServers, func(_ calls.With[api.TimeServers], t api.TimeServers) Outcome {
			if len(t.Servers) == 0 {
				return say(OK, "Only the time servers from DHCP are used.")
			}
			return say(OK, "The time servers are saved: %s.", strings.Join(t.Servers, ", "))
		}),
		call(calls.RestartSystem, func(_ calls.None, c api.SystemChange) Outcome {
			return systemChange(c, "The appliance is restarting. "+logIn)
		}),
		call(calls.RecoverSystem, func(_ calls.With[api.SystemRecover], c api.SystemChange) Outcome {
			return systemChange(c, "The node is being recovered. "+logIn)
		}),
		call(calls.SetSystemNetwork, func(_ calls.With[api.SystemNetwork], c api.SystemChange) Outcome {
			return systemChange(c, "The network is being changed. "+seeTop+" If the address of this console changes, open the new one.")
		}),
		call(calls.SetServiceSettings, func(_ calls.SetServiceSettingsIn, c api.SystemChange) Outcome {
			return systemChange(c, "The settings are being applied. "+seeTop+" You may have to log in again.")
		}),

		call(calls.InitPair, func(_ calls.With[api.PairInit], t api.PairToken) Outcome {
			return say(OK, "The token is created, and is valid until %s.", api.TimeText(t.Expires))
		}),
		call(calls.SwitchPair, func(calls.None, api.Pair) Outcome { // the result is the state before the switch
			return say(Begun, "The switch has begun. Reload this page in a few seconds.")
		}),
		call(calls.ForcePair, func(calls.With[api.PairForce], api.Pair) Outcome {
			return say(Begun, "This gateway is starting as the primary. Reload this page in a few seconds.")
		}),
		call(calls.RemovePair, func(calls.With[api.PairRemove], api.Pair) Outcome {
			return say(OK, "This gateway continues alone.")
		}),
		job(calls.VerifyPair, func(v api.PairVerification) Outcome {
			if len(v.Differ) > 0 {
				return say(Failed, "The copies differed in %s.", api.ShortList(v.Differ, 8))
			}
			return say(OK, "The copies are equal. Weir has compared %s.", size(v.Bytes))
		}),
	}
}

// systemChange describes a change that usually continues after the response.
func systemChange(c api.SystemChange, begun string) Outcome {
	if c.Error != "" {
		return Outcome{Mark: Failed, Text: fmt.Sprintf("The change has failed: %s", c.Error)}
	}
	return Outcome{Mark: Begun, Text: begun}
}
