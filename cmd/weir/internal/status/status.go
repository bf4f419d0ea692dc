package status

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/forecast"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// Command returns weir status.
func Command() *cobra.Command {
	r := &cli.Remote{}
	var check bool
	c := &cobra.Command{
		Use:   "status",
		Short: "Show whether every group is protected, and what to do if not",
		Long: "The state is ok only if every group can be recovered: it is replicated within its RPO, and has the standby disks that\n" +
			"it requires (see weir group standby). Gateways and provider nodes apply the same rules.",
		Example:     "  weir status\n  weir status --check",
		Args:        cobra.NoArgs,
		Annotations: cli.Properties{Target: cli.ByItself}.Annotations(),
		RunE:        func(c *cobra.Command, _ []string) error { return run(c, r, check) },
	}

	r.AddFlags(c)
	c.Flags().BoolVar(&check, "check", false, "exit with 9 unless the state is ok")
	return c
}

// run prints the status of the daemon, and a summary for each other service of this computer.
func run(c *cobra.Command, r *cli.Remote, check bool) error {
	var st api.Status
	err := r.Do(func(d *client.Client) (err error) {
		st, err = d.Status(c.Context())
		return err
	})

	others := askOthers(c, r)
	if err != nil {
		if !r.JSON {
			_ = output.Text(c.OutOrStdout(), others.show) // the daemon's error matters more
		}
		return err
	}

	width, height, fits := cli.TerminalSize(c.OutOrStdout())
	err = r.Print(c, st, func(p *output.Printer) {
		if fits {
			showStatusWithin(p, st, width, height-1-len(others.lines))
		} else {
			showStatus(p, st)
		}
		others.show(p)
	})

	if err != nil || !check {
		return err
	}
	return cmp.Or(checkHealth("", st.Health), others.unhealthy)
}

// checkHealth returns exit.ErrUnhealthy unless the state is ok. prefix says whose state it is.
func checkHealth(prefix string, health api.Health) error {
	if health.State == api.HealthOK {
		return nil
	}
	return fmt.Errorf("%w: %s%s", exit.ErrUnhealthy, prefix, strings.TrimSuffix(health.State+": "+health.Reason, ": "))
}

func showStatus(p *output.Printer, s api.Status) {
	p.Line("weir %s (%s): %s", s.Node, s.Role.Words(), s.Health.State)
	s = render.WithoutUnusedGroups(withoutConsequences(s))
	for _, l := range situationLines(s, math.MaxInt) {
		p.Line("%s", l)
	}

	headline, others := notices(s)
	if s.Health.Reason != "" {
		p.Line("  %s", s.Health.Reason)
	}

	render.Advice(p, "  do: ", s.Health.Action)
	for _, l := range headlineNotes(s, headline) {
		p.Line("%s", l)
	}

	for i, n := range others {
		if i == firingShown {
			p.Line("  %s", footer(fmt.Sprintf("and %d more", len(others)-i), "weir alert list"))
			break
		}
		p.Line("  %s", noticeText(n))
	}

	for _, g := range s.Groups {
		for _, problem := range g.Recovery.Problems {
			if problem.Severity == api.SeverityNotice { // neither the health nor an alert reports it
				p.Line("  %s", problem.Text)
			}
		}
	}

	if text := s.OneComputerText(); text != "" {
		p.Line("  %s", text)
	}

	render.Advice(p, "  ", reminderAdvice(s))
	showCutOver(p, s, others)
	for _, l := range operationLines(s, math.MaxInt) {
		p.Line("%s", l)
	}

	for _, l := range render.Addresses(s.Addresses) {
		p.Row("  "+l.Label, l.Value)
	}

	if s.Pair != nil {
		p.Row("  pair", s.Pair.Role+"; "+s.Pair.Summary())
	}

	if s.Link.Notable() {
		p.Row("  link", render.LinkText(*s.Link))
	}

	if s.FirstCopies != nil {
		p.Line("  %s%s", firstCopiesLabel, s.FirstCopies.Text())
	}

	showStore(p, s.Store)
	showSpace(p, s.Space)
	for _, l := range slices.Concat(conversionSection(s).lines, versionSection(s).lines) {
		p.Line("  %s", l)
	}

	if machines := s.Protections(); len(machines) > 0 {
		p.Line("")
		render.Protections(p, machines)
	}

	for _, u := range s.UnprotectedVMs {
		p.Line("  %s", u.Text())
	}

	if len(s.Groups) > groupsInFull {
		p.Line("")
		render.GroupTable(p, s.Glances())
	} else {
		for _, g := range s.Groups {
			render.GroupStatus(p, g)
		}
	}

	if len(s.Volumes) > 0 {
		p.Line("")
		listVolumes(p, s)
		for _, v := range s.Volumes {
			if v.FirstSync != nil {
				p.Line("  first sync of %s: %s", v.Name, render.FirstSyncText(v.FirstSync))
			}
		}
	}

	if len(s.Disks) > 0 {
		p.Line("")
		render.Disks(p, s.Disks)
	} else if s.Outage != nil && !s.Retired {
		p.Line("\ndisks: not known while the cluster is unreachable")
	}

	if s.Cluster != nil && len(s.Cluster.Nodes) > 1 {
		p.Line("")
		render.Nodes(p, *s.Cluster)
	}

	if next := nextStep(s); next != "" {
		p.Line("")
		render.Advice(p, "next: ", next)
	}
}

// groupsInFull is the largest number of groups that the status shows in detail. More groups get one
// row each.
const groupsInFull = 3

// firingShown bounds the alerts of a status, so that it stays on one screen.
const firingShown = 3

// notices returns the notice that the health reports, which is zero if there is none, and the
// notices with other causes.
func notices(s api.Status) (headline api.Notice, others []api.Notice) {
	all := api.Notices(s.Health, s.Alerts)
	if s.Health.State == api.HealthDegraded || s.Health.State == api.HealthFailed {
		return all[0], all[1:]
	}
	return headline, all
}

// showCutOver names the groups that nothing protects since their cutover, unless one of the shown
// alerts does, and gives the advice for all. They do not affect the health.
func showCutOver(p *output.Printer, s api.Status, shown []api.Notice) {
	for _, g := range s.Groups {
		if !unprotectedSinceCutover(g) {
			continue
		}
		if !slices.ContainsFunc(shown, func(n api.Notice) bool { return n.Text == g.Recovery.Reason }) {
			p.Line("  %s", g.Recovery.Reason)
		}
	}

	if s.Health.Action == "" {
		render.Advice(p, "  ", cutoverAdvice(s))
	}
}

func unprotectedSinceCutover(g api.Group) bool {
	return g.Elsewhere != nil && g.Recovery.AtRisk() && !g.Recovery.Degraded()
}

// headlineNotes returns the lines that follow the advice: the address of its runbook, and the
// number of related alerts.
func headlineNotes(s api.Status, n api.Notice) (lines []string) {
	if n.Runbook != "" {
		lines = append(lines, "  runbook: "+strings.TrimSuffix(s.Addresses.Page, "/")+api.ManualPath+n.Runbook)
	}
	if len(n.Related) > 0 {
		lines = append(lines, "  "+footer(english.Plural(len(n.Related), "related alert", ""), "weir alert list"))
	}
	return lines
}

func noticeText(n api.Notice) string {
	text := fmt.Sprintf("%s %s: %s", strings.ToUpper(n.Level), n.Rule, n.Text)
	if len(n.Related) > 0 {
		text += " (and " + english.Plural(len(n.Related), "related alert", "") + ")"
	}
	return text
}

// listVolumes prints each volume with the state of its standby disks.
func listVolumes(p *output.Printer, s api.Status) {
	standby := map[string][]string{}
	for _, d := range s.Disks {
		standby[d.VolumeID] = append(standby[d.VolumeID], d.State)
	}

	none := "none"
	if s.Outage != nil {
		none = api.DiskUnknown
	}

	p.Row("VOLUME", "GROUP", "SIZE", "WRITTEN", "READ", "STANDBY")
	for _, v := range s.Volumes {
		written, read := output.USize(v.Host.WrittenBytes), output.USize(v.Host.ReadBytes)
		if s.Role == api.RoleProvider { // it sees no hosts
			written, read = "-", "-"
		}
		p.Row(v.Name, s.TitleOf(v.Group), output.Size(v.Size), written, read, cmp.Or(strings.Join(standby[v.ID], ", "), none))
	}
}

// nextStep suggests the next step of a setup or a move. It returns "" if there is none, or if the
// health has more urgent advice.
func nextStep(s api.Status) string {
	switch {
	case s.Health.Action != "", s.Retired, hasSiteStep(s), s.Role == api.RoleProvider, s.Pair != nil && s.Pair.Role == api.PairSecondary:
		return ""
	case len(s.Failbacks) > 0, slices.ContainsFunc(s.Groups, unprotectedSinceCutover):
		return ""
	case len(s.Groups) == 1 && s.Groups[0].Elsewhere != nil:
		return s.Groups[0].Elsewhere.Action()
	case len(s.Volumes) == 0:
		if len(s.Protections()) > 0 {
			return api.Step("wait for the first copy; to see its state", "weir protect list")
		}
		return api.Steps(api.Step("protect a running VM or Linux server", "weir protect vm NAME", "weir protect enroll NAME"),
			api.Step("or create a volume for a host", "weir volume create NAME 10G"))
	case s.Outage != nil:
		return ""
	}

	if machines := s.Protections(); len(machines) > 0 { // hosts do not attach their volumes
		if m := machines[0]; len(s.Disks) == 0 && m.Standby == nil && !m.Ended() {
			return api.Step("add standby disks, from which the machine can start after a failover", "weir protect standby "+shell.Word(m.Machine)+" /path/to/directory")
		}
		return ""
	}

	// The volumes of a group that has moved take neither disks nor hosts here.
	i := slices.IndexFunc(s.Volumes, func(v api.Volume) bool {
		return !slices.ContainsFunc(s.Groups, func(g api.Group) bool { return g.Has(v) && g.Elsewhere != nil })
	})
	if i < 0 {
		return ""
	}

	v := s.Volumes[i]
	optedOut := slices.ContainsFunc(s.Groups, func(g api.Group) bool { return g.Has(v) && g.Standby.Mode == api.StandbyNone })
	switch {
	case len(s.Disks) == 0 && !optedOut:
		return api.Step("add a standby disk, which is ready for use at once after a failover", "weir disk add "+shell.Word(v.Name)+" raw /path/to/disk.img")
	case !slices.ContainsFunc(s.Volumes, func(v api.Volume) bool { return v.Host != (api.HostCounters{}) }):
		return api.Step("no host has used a volume since the start; to see how to attach one", "weir volume attach "+shell.Word(v.Name))
	}

	return ""
}

// showStore prints the storage usage of a provider node.
func showStore(p *output.Printer, s *api.Store) {
	if s == nil {
		return
	}
	p.Row("  store", output.USize(s.StorePackBytes)+" stored; logical size "+output.USize(s.LiveBytes)+" live, "+output.USize(s.DeadBytes)+" expired")
	p.Row("  wire packs", output.USize(s.WirePackBytes))
	if b := s.Bucket; b != nil {
		p.Row("  bucket", b.Address+", "+output.USize(b.Bytes)+" in "+strconv.FormatUint(b.Objects, 10)+" objects, "+output.USize(b.WaitingBytes)+" waiting")
		if b.Error != "" {
			p.Message("  bucket fails", b.Error)
		}
	}
}

func showSpace(p *output.Printer, all []api.Space) {
	for _, u := range all {
		p.Row("  space", forecast.Name(u)+": "+forecast.Text(u))
	}
}
