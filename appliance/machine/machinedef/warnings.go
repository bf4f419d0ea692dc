package machinedef

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

const (
	droppedMax      = 256
	warningsMax     = 16
	warningBytesMax = 320
)

// drop records a part of the source that the definition omits or replaces.
func (b *builder) drop(line int, format string, args ...any) {
	switch {
	case len(b.Dropped) < droppedMax:
		b.Dropped = append(b.Dropped, fmt.Sprintf("line %d: %s", line, fmt.Sprintf(format, args...)))
	case len(b.Dropped) == droppedMax:
		b.Dropped = append(b.Dropped, fmt.Sprintf("line %d: further parts, which are not listed", line))
	}
}

const droppedTPM = "the TPM; a disk that is encrypted with it, for example by BitLocker, will ask for its recovery key"

func (b *builder) dropTPM(line int) { b.drop(line, droppedTPM) }

// Warnings returns what was dropped as the warnings of a definition. They have no line numbers, because these change while the
// hardware stays the same.
func (im Imported) Warnings() []string {
	var texts []string
	for _, dropped := range im.Dropped {
		_, text, _ := strings.Cut(dropped, ": ")
		texts = append(texts, "The copy lacks "+text+".")
	}
	return LimitWarnings(texts)
}

// LimitWarnings returns texts without repetitions, as single lines, and within the limits for the warnings of a definition.
func LimitWarnings(texts []string) (warnings []string) {
	for _, text := range texts {
		text = strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
		text = strings.ToValidUTF8(text[:min(len(text), warningBytesMax)], "")
		if !slices.Contains(warnings, text) {
			warnings = append(warnings, text)
		}
	}
	if len(warnings) > warningsMax {
		warnings = append(warnings[:warningsMax-1], fmt.Sprintf("There are %d more warnings.", len(warnings)-warningsMax+1))
	}
	return warnings
}
