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

// droppedPart is a part of the source that the definition omits or replaces.
type droppedPart struct {
	line int
	text string
	tpm  bool
}

func (im *Imported) addDropped(part droppedPart) {
	if len(im.parts) > droppedMax {
		return
	}
	if len(im.parts) == droppedMax {
		part = droppedPart{line: part.line, text: "further parts, which are not listed"}
	}
	im.parts = append(im.parts, part)
	im.Dropped = append(im.Dropped, fmt.Sprintf("line %d: %s", part.line, part.text))
}

func (b *builder) drop(line int, format string, args ...any) {
	b.addDropped(droppedPart{line: line, text: fmt.Sprintf(format, args...)})
}

func (b *builder) dropTPM(line int) {
	const text = "the TPM; a disk that is encrypted with it, for example by BitLocker, will ask for its recovery key"
	b.addDropped(droppedPart{line: line, text: text, tpm: true})
}

// Warnings returns what was dropped as the warnings of a definition. They have no line numbers,
// because these change while the hardware stays the same.
func (im Imported) Warnings() []string {
	var texts []string
	for _, part := range im.parts {
		texts = append(texts, "The copy lacks "+part.text+".")
	}
	return LimitWarnings(texts)
}

// LimitWarnings returns texts without repetitions, as single lines, and within the limits for the
// warnings of a definition.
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
