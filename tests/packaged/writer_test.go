package packaged

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/target/shell"
)

// writer is testdata/writer.sh, running on a host.
type writer struct {
	*host
	volume string
	report string // the start of the names of its files
}

// startWriter continues the history of a mounted volume, and waits for the first write.
func (h *host) startWriter(volume string) *writer {
	h.t.Helper()
	w := &writer{host: h, volume: volume, report: "/run/writer/" + volume}
	_, err := h.try("mkdir -p /run/writer; printf %s " + shell.Word(h.file("writer.sh")) + " >/run/writer/script")
	check(h.t, err)
	h.run(fmt.Sprintf("findmnt /mnt/%[1]s; rm -f %[2]s.*; : >%[2]s.written; bash /run/writer/script %[1]s >%[2]s.log 2>&1 &", volume, w.report))
	w.awaitWrites()
	return w
}

// awaitWrites waits until a write that begins after this call has been acknowledged and read back,
// and returns its number. It fails if the writer has met an error.
func (w *writer) awaitWrites() int {
	w.t.Helper()
	return w.number(fmt.Sprintf(`before=$(wc -l <%[1]s.written)
		until [ -e %[1]s.end ] || (($(wc -l <%[1]s.written) >= before + 2)); do sleep 1; done
		if [ -e %[1]s.end ]; then cat %[1]s.end %[1]s.log; exit 1; fi
		tail -n 1 %[1]s.written`, w.report))
}

// stop ends the writer, which must have met no error, and returns the last number that it has
// written.
func (w *writer) stop() int {
	w.t.Helper()
	return w.number(fmt.Sprintf(`touch %[1]s.stop; until [ -s %[1]s.end ]; do sleep 1; done
		cat %[1]s.log; grep -q 'status 0' %[1]s.end; tail -n 1 %[1]s.written`, w.report))
}

// abandon tells a writer whose gateway is lost to stop, and returns the last number that was
// acknowledged. The writer cannot end until its request has failed.
func (w *writer) abandon() int {
	w.t.Helper()
	return w.number(fmt.Sprintf("test ! -e %[1]s.end; touch %[1]s.stop; tail -n 1 %[1]s.written", w.report))
}

// removeAttachment runs the printed commands for the volume of an abandoned writer. Where they tell
// the operator to stop the programs that use the disk, it waits until the writer has ended.
func (w *writer) removeAttachment(recipe printed) {
	w.t.Helper()
	commands := w.commandsOf(recipe, toRemove)
	note := slices.IndexFunc(commands, func(line string) bool { return strings.Contains(line, "Stop the programs that use the disk") })
	if note < 0 {
		w.t.Fatalf("these commands do not say when to stop the programs:\n%s", strings.Join(commands, "\n"))
	}
	w.runPrinted(slices.Insert(commands, note+1, "until [ -e "+w.report+".end ]; do sleep 1; done"))
}

// expectHistory checks that a mounted volume has all numbers from 1 to one between least and most.
func (h *host) expectHistory(volume string, least, most int) {
	h.t.Helper()
	newest := h.number(fmt.Sprintf(`findmnt /mnt/%[1]s >/dev/null; n=$(wc -l </mnt/%[1]s/history); seq $n | cmp - /mnt/%[1]s/history; echo $n`, volume))
	if newest < least || newest > most {
		h.t.Fatalf("the history of %s ends at %d, want %d to %d", volume, newest, least, most)
	}
}

// number runs a script that prints a number.
func (h *host) number(script string) int {
	h.t.Helper()
	n, err := strconv.Atoi(strings.TrimSpace(h.run(script)))
	check(h.t, err)
	return n
}
