package welcome

import (
	"bytes"
	"crypto/rand"
	"embed"
	"fmt"
	"html/template"
	"net/http"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/login"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/target/shell"
)

//go:embed web
var files embed.FS

// pages include their style and script, because the server has ended when the browser gets the last
// one.
var pages = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(template.FuncMap{
		"join":       strings.Join,
		"sentence":   sentence,
		"cause":      func(p api.Problem) string { return p.Cause() },
		"usable":     usableDisks,
		"size":       func(bytes int64) config.Size { return config.Size(bytes) },
		"loginStyle": func() template.CSS { return template.CSS(login.Stylesheet) },
	}).ParseFS(files, "web/*"))
})

// view is the data of the templates.
type view struct {
	Nonce, Code string
	Problem     api.Problem
	Notice      string // an error from before this visit
	State       api.SetupState
	Answers     api.SetupRequest
	Result      api.SetupResult

	NewAddress, ContinueURL string
}

// Invalid reports whether the problem concerns a field.
func (v view) Invalid(field string) bool { return v.Problem.Field == field }

// ShowsNetwork reports whether the section with the network is unfolded.
func (v view) ShowsNetwork() bool {
	configured := slices.ContainsFunc(v.Answers.Cards, func(card api.NetworkCard) bool { return card.Address != "" || card.MTU != 0 })
	return configured || v.Invalid("cards") || v.Answers.Advertise != ""
}

// HasHistory reports whether the choices about an earlier set-up are shown.
func (v view) HasHistory() bool {
	chosen := v.Answers.ReplaceStandby || v.Answers.ResetSettings
	return chosen || v.State.Role != "" || v.Invalid("replace_standby") || v.Invalid("reset_settings")
}

// sentence turns the text of an error into a sentence.
func sentence(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	text = string(unicode.ToUpper(first)) + text[size:]
	if shell.HasCommand(text) { // a full stop would become part of the last command
		return text
	}
	return strings.TrimSuffix(text, ".") + "."
}

func renderProblem(w http.ResponseWriter, name string, v view, err error) {
	v.Problem = problemOf(err)
	render(w, v.Problem.Status, name, v)
}

func render(w http.ResponseWriter, status int, name string, v view) {
	v.Nonce = rand.Text()
	var b bytes.Buffer
	if err := pages().ExecuteTemplate(&b, name, v); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}

	const policy = "default-src 'none'; style-src 'nonce-%[1]s'; script-src 'nonce-%[1]s'; img-src data:; " +
		"base-uri 'none'; form-action 'self'; frame-ancestors 'none'"
	w.Header().Set("Content-Security-Policy", fmt.Sprintf(policy, v.Nonce))
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = b.WriteTo(w) // the browser may have disconnected
}
