package hypervisor

import (
	"bytes"
	"image/color"
	"image/png"
	"sync"
	"testing"

	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
)

// Under concurrent calls, the daemon sends data before the reply in a few percent of the
// screenshots.
func TestEveryScreenshotSucceeds(t *testing.T) {
	daemon := virttest.Start(t)
	daemon.Define(t, `<domain type="qemu"><name>vm</name><memory unit="MiB">32</memory><os><type arch="x86_64">hvm</type></os>
		<metadata><weir:run xmlns:weir="`+hostconfig.MetadataNamespace+`" id="run"/></metadata>
		<devices><video><model type="vga"/></video></devices></domain>`)

	daemon.Virsh(t, "start", "--paused", "vm")

	domain := Domain{h: New(daemon.URI), name: "vm", runID: "run"}
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() {
			for range 25 {
				file, err := domain.Screenshot(t.Context())
				if err == nil {
					_, err = png.DecodeConfig(bytes.NewReader(file))
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}

	callers.Wait()
}

const twoPixels = "P6\n2 1\n255\n\n \t\x01\x02\x03" // the first pixel's bytes are white space

func TestToPNG(t *testing.T) {
	file, err := toPNG([]byte(twoPixels))
	if err != nil {
		t.Fatal(err)
	}

	screen, err := png.Decode(bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	if a, b := screen.At(0, 0), screen.At(1, 0); a != (color.RGBA{'\n', ' ', '\t', 255}) || b != (color.RGBA{1, 2, 3, 255}) {
		t.Errorf("pixels %v and %v", a, b)
	}
	if same, err := toPNG(file); err != nil || !bytes.Equal(same, file) {
		t.Errorf("a PNG file was not accepted as it is: %v", err)
	}

	for _, truncated := range [][]byte{nil, file[:len(file)-1], []byte(twoPixels[:len(twoPixels)-1])} {
		if _, err := toPNG(truncated); err == nil {
			t.Errorf("%q was accepted", truncated)
		}
	}
}

func FuzzToPNG(f *testing.F) {
	f.Add([]byte(twoPixels))
	f.Fuzz(func(t *testing.T, data []byte) {
		if file, err := toPNG(data); err == nil && !bytes.HasPrefix(file, []byte("\x89PNG")) {
			t.Errorf("the result is %q", file)
		}
	})
}
