package firstboot

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const lastErrorPath = "run/weir/error"

// inputError is an ErrSettings and an api.ErrInvalid, without their texts.
type inputError struct{ error }

func (e inputError) Unwrap() []error { return []error{ErrSettings, api.ErrInvalid, e.error} }

// refuse returns an error about the user's input. field is the JSON name of the wrong field, or "".
func refuse(field, format string, args ...any) error {
	return api.At(field, inputError{fmt.Errorf(format, args...)})
}

// LastError names the saved settings that have no effect at present, and says why the last set-up
// or change of the settings since the boot failed. It returns "" if there is neither.
func (m *Machine) LastError() string {
	s := m.networkSettings()
	texts := append(m.cardErrors(s), m.timeServerErrors(s)...)
	if b, _ := os.ReadFile(filepath.Join(m.Root, lastErrorPath)); len(b) > 0 {
		texts = append(texts, string(b))
	}
	return strings.Join(texts, "; ")
}

// setLastError logs err and keeps it for the screen. nil clears it.
func (m *Machine) setLastError(err error) {
	text := ""
	if err != nil {
		m.Say("%v", err)
		text = fmt.Sprintf("%s: %v", time.Now().UTC().Format("2006-01-02 15:04 MST"), err)
	}
	_ = m.writeRunFile(lastErrorPath, []byte(text)) // the log has the error too
}
