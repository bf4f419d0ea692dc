package welcome

import (
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/image/firstboot"
)

// pendingForm is a checked form that waits for the browser to arrive at the new address. That
// proves that the address works, and lets the session cookie be set for it.
type pendingForm struct {
	ticket  string
	answers api.SetupRequest
	plan    *firstboot.Plan
}

func (s *server) showForm(w http.ResponseWriter, r *http.Request) {
	code := r.URL.Query().Get("token")
	if code == "" {
		render(w, http.StatusUnauthorized, "code.html", view{})
		return
	}

	if err := s.checkCode(r, code); err != nil {
		renderProblem(w, "code.html", view{}, err)
		return
	}

	state := s.machine.State()
	answers := api.SetupRequest{
		Role:        state.Role,
		Hostname:    state.Hostname,
		Advertise:   state.Advertise,
		Cards:       state.Cards,
		DataDisk:    obviousDisk(state.Disks),
		TimeServers: state.Clock.TimeServers,
	}

	render(w, http.StatusOK, "form.html", view{
		Code:    s.codes.current(),
		State:   state,
		Answers: answers,
		Notice:  s.machine.LastError(),
	})
}

// obviousDisk returns the ID of the present data disk, or else that of the only usable disk, or
// else "".
func obviousDisk(disks []api.SetupDisk) string {
	if i := slices.IndexFunc(disks, func(d api.SetupDisk) bool { return d.Mounted }); i >= 0 {
		return disks[i].ID
	}
	if usable := usableDisks(disks); len(usable) == 1 {
		return usable[0].ID
	}
	return ""
}

func usableDisks(disks []api.SetupDisk) []api.SetupDisk {
	return slices.DeleteFunc(slices.Clone(disks), func(d api.SetupDisk) bool { return d.Reason != "" && !d.HasData })
}

// parseAnswers reads a form. The attached cards that it does not mention keep their configuration.
func parseAnswers(form url.Values, attached []api.NetworkCard) api.SetupRequest {
	field := func(name string) string { return strings.TrimSpace(form.Get(name)) }
	in := api.SetupRequest{
		Role:           api.ApplianceRole(field("role")),
		Hostname:       field("hostname"),
		Password:       form.Get("password"),
		DataDisk:       field("data_disk"),
		ReplaceStandby: form.Has("replace_standby"),
		ResetSettings:  form.Has("reset_settings"),
	}

	// A browser also sends the fields that the chosen role hides.
	if in.Role == api.ApplianceGateway || in.Role == api.ApplianceNode {
		in.JoinToken = field("join_token")
	}
	if in.Role == api.ApplianceStandby || in.Role == api.ApplianceNode {
		in.Advertise = field("advertise")
	}
	if form.Has("time_servers") {
		in.TimeServers = splitList(field("time_servers"))
	}

	in.Time, _ = time.Parse(time.RFC3339, field("time")) // the page's script fills this field in, if the user has chosen that

	for _, card := range attached {
		if form.Has("address-" + card.Name) {
			card.Address = field("address-" + card.Name)
			card.Gateway = field("gateway-" + card.Name)
			card.DNS = splitList(field("dns-" + card.Name))
			card.MTU = firstboot.ParseMTU(field("mtu-" + card.Name))
		}
		in.Cards = append(in.Cards, card)
	}

	return in
}

// splitList splits a text at commas and spaces. The result is never nil.
func splitList(text string) []string { return strings.Fields(strings.ReplaceAll(text, ",", " ")) }

func (s *server) submitForm(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, requestBytesMax)
	err := bodyError(r.ParseForm())
	if err == nil {
		err = s.checkCode(r, r.PostForm.Get("token"))
	}

	if err != nil {
		renderProblem(w, "code.html", view{}, err)
		return
	}

	answers := parseAnswers(r.PostForm, s.machine.Cards())
	if answers.Password != r.PostForm.Get("again") {
		s.returnForm(w, answers, api.At("password", fmt.Errorf("%w: the two passwords differ", api.ErrInvalid)))
		return
	}

	if !s.attempt.TryLock() {
		s.returnForm(w, answers, errBusy)
		return
	}
	defer s.attempt.Unlock()

	plan, err := s.plan(r, answers)
	switch {
	case err != nil:
		s.returnForm(w, answers, err)
	case plan.Moves():
		s.pending = &pendingForm{ticket: rand.Text(), answers: answers, plan: plan}
		host := net.JoinHostPort(plan.Address, strconv.Itoa(localAddress(r).Port))
		v := s.formView(answers)
		v.NewAddress = plan.Address
		v.ContinueURL = "https://" + host + "/continue?ticket=" + s.pending.ticket
		render(w, http.StatusOK, "move.html", v)
	default:
		s.complete(w, r, answers, plan)
	}
}

func (s *server) continueForm(w http.ResponseWriter, r *http.Request) {
	if !s.attempt.TryLock() {
		renderProblem(w, "code.html", view{}, errBusy)
		return
	}
	defer s.attempt.Unlock()

	pending := s.pending
	if pending == nil || !equalSecrets(r.URL.Query().Get("ticket"), pending.ticket) {
		renderProblem(w, "code.html", view{}, errWrongCode)
		return
	}

	s.pending = nil
	s.complete(w, r, pending.answers, pending.plan)
}

func (s *server) complete(w http.ResponseWriter, r *http.Request, answers api.SetupRequest, plan *firstboot.Plan) {
	result, err := s.apply(r.Context(), plan)
	if err != nil {
		s.returnForm(w, answers, err)
		return
	}

	for _, console := range result.Consoles {
		if err := s.signIn(r.Context(), w, console, answers.Password); err != nil {
			s.machine.Say("the browser has to log in at %s: %v", console.URL, err)
		}
	}

	render(w, http.StatusOK, "done.html", view{Answers: answers, Result: result})
	s.end(outcome{})
}

func (s *server) formView(answers api.SetupRequest) view {
	return view{Code: s.codes.current(), State: s.machine.State(), Answers: answers}
}

// returnForm shows the form again, with the cause of a failure and the answers.
func (s *server) returnForm(w http.ResponseWriter, answers api.SetupRequest, err error) {
	if problemOf(err).Field == "password" {
		answers.Password = ""
	}
	renderProblem(w, "form.html", s.formView(answers), err)
}
