package estimate

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/transfer/importer"
	"github.com/weirstor/weir/classify/trace"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/tests/testenv"
)

// computedDisk is like a block device, in that it does not report its holes.
type computedDisk struct {
	size int64
	fill func(cell []byte, number int64) // cell is zeroed
	read atomic.Int64
}

func (d *computedDisk) Size() int64  { return d.size }
func (d *computedDisk) Close() error { return nil }

func (d *computedDisk) Extents(_, n int64) ([]importer.Extent, error) {
	return []importer.Extent{{Len: n}}, nil
}

func (d *computedDisk) ReadAt(p []byte, off int64) error {
	d.read.Add(int64(len(p)))
	clear(p)
	for at := 0; at < len(p); at += cellBytes {
		d.fill(p[at:min(at+cellBytes, len(p))], (off+int64(at))/cellBytes)
	}
	return nil
}

func noise(cell []byte, number int64) {
	var seed [32]byte
	copy(seed[:], fmt.Sprint(number))
	_, _ = rand.NewChaCha8(seed).Read(cell)
}

func rows(cell []byte, number int64) {
	random := rand.New(rand.NewPCG(1, uint64(number)))
	var text []byte
	for len(text) < len(cell) {
		text = fmt.Appendf(text, "order %d of customer %d is waiting for its delivery\n", random.IntN(1e6), random.IntN(100))
	}
	copy(cell, text)
}

func forecastOf(t *testing.T, disk importer.Source, cells int64) Forecast {
	t.Helper()
	return forecastOfAll(t, []importer.Source{disk}, cells)
}

func forecastOfAll(t *testing.T, disks []importer.Source, cells int64) Forecast {
	t.Helper()
	limit := limits{mapping: time.Hour, survey: time.Hour, reading: time.Hour, encoding: time.Hour, cells: cells, windows: 4}
	var f Forecast
	if err := f.addFirstCopy(t.Context(), disks, []Link{100e6}, limit); err != nil {
		t.Fatal(err)
	}
	return f
}

func expectNear(t *testing.T, what string, got, want int64) {
	t.Helper()
	if math.Abs(float64(got-want)) > float64(want)/10 {
		t.Errorf("%s: %d bytes, want about %d", what, got, want)
	}
}

// The work does not grow with the disk, and a regular layout does not mislead the survey.
func TestTerabyte(t *testing.T) {
	const size, cells = 1 << 40, 1024
	disk := &computedDisk{size: size, fill: func(cell []byte, number int64) {
		if number*cellBytes%(1<<30) < 1<<28 {
			noise(cell, number)
		}
	}}

	f := forecastOf(t, disk, cells)
	expectNear(t, "data", f.Data, size/4)
	expectNear(t, "on the link", f.Links[0].Wire, size/4)
	if read := disk.read.Load(); read > cells*cellBytes+4*(windowBytes+sequenceBytes) || f.Rough {
		t.Errorf("%d bytes were read; rough: %v", read, f.Rough)
	}
}

// A device does not say where its data is, so a first copy reads all of it.
func TestNearlyEmptyDevice(t *testing.T) {
	disk := &computedDisk{size: 1 << 40, fill: func(cell []byte, number int64) {
		if number%64 == 0 {
			noise(cell[:4096], number)
		}
	}}

	f := forecastOf(t, disk, 1024)
	if f.ReadSeconds == 0 || f.Links[0].Seconds < f.ReadSeconds {
		t.Errorf("the first copy takes %v s, but reading the disk takes %v s", f.Links[0].Seconds, f.ReadSeconds)
	}
}

func TestForecastMatchesTheEncoder(t *testing.T) {
	const size = 16 << 20
	for name, fill := range map[string]func([]byte, int64){
		"rows":              rows,
		"near duplicates":   func(cell []byte, number int64) { noise(cell[number%8:], number/8) },
		"nearby duplicates": func(cell []byte, number int64) { noise(cell, number/2) },
	} {
		t.Run(name, func(t *testing.T) {
			disk := &computedDisk{size: size, fill: fill}
			content := make([]byte, size)
			_ = disk.ReadAt(content, 0)
			want, err := packagedSize(t.Context(), content, replicate.FirstSyncEffort(12e6), codec.Goroutines(1))
			if err != nil {
				t.Fatal(err)
			}

			expectNear(t, "from a quarter", forecastOf(t, disk, size/cellBytes/4).Links[0].Wire, want)
			expectNear(t, "from all", forecastOf(t, disk, size/cellBytes).Links[0].Wire, want)
		})
	}
}

// A copy in a distant place takes space on the standby disk, but is not sent again.
func TestDistantDuplicates(t *testing.T) {
	const size = 16 << 20
	disk := &computedDisk{size: size, fill: func(cell []byte, number int64) { noise(cell, number%(size/cellBytes/2)) }}
	f := forecastOf(t, disk, size/cellBytes)
	expectNear(t, "on the link", f.Links[0].Wire, size/2)
	expectNear(t, "standby disks", f.Space.StandbyDisks, size)
}

// Three quarters of each clone are the template's. The survey reads one cell in ten thousand.
func TestClonesOfATemplate(t *testing.T) {
	const size, clones = 128 << 30, 5
	var disks []importer.Source
	for clone := range int64(clones) {
		disks = append(disks, &computedDisk{size: size, fill: func(cell []byte, number int64) {
			if number*cellBytes >= size/4*3 {
				number += clone * size
			}
			noise(cell, number)
		}})
	}

	f := forecastOfAll(t, disks, 1024)
	expectNear(t, "on the link", f.Links[0].Wire, size/4*3+clones*size/4)
	expectNear(t, "standby disks", f.Space.StandbyDisks, clones*size)
}

// The same files lie in eight places, of which the survey reads half.
func TestCommonContentCountsOnce(t *testing.T) {
	const files, size = windowBytes, 8 * windowBytes
	disk := &computedDisk{size: size, fill: func(cell []byte, number int64) { noise(cell, number%(files/cellBytes)) }}
	expectNear(t, "on the link", forecastOf(t, disk, size/cellBytes/2).Links[0].Wire, files)
}

// A disk that is too slow for the time limits still gets an estimate, which is marked as rough.
func TestNoTimeLeft(t *testing.T) {
	disk := &computedDisk{size: 1 << 40, fill: noise}
	var f Forecast
	if err := f.addFirstCopy(t.Context(), []importer.Source{disk}, []Link{100e6}, limits{cells: 1 << 16, windows: 32}); err != nil {
		t.Fatal(err)
	}

	expectNear(t, "on the link", f.Links[0].Wire, disk.size)
	if read := disk.read.Load(); read > surveyReaders*cellBytes+sequenceBytes+windowBytes || !f.Rough {
		t.Errorf("%d bytes were read; rough: %v", read, f.Rough)
	}
}

var quickly = DiskOptions{Interval: 50 * time.Millisecond, Watch: time.Second}

// imageWith returns a sparse file of 8 MiB that ends with n bytes of noise.
func imageWith(t *testing.T, n int) string {
	t.Helper()
	content := make([]byte, n)
	noise(content, 1)
	f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	if _, err := f.WriteAt(append(content, 0), 8<<20-1-int64(n)); err != nil {
		t.Fatal(err)
	}
	return f.Name()
}

func TestEmptyImage(t *testing.T) {
	f, err := Disks(t.Context(), []string{imageWith(t, 0)}, []string{"1mbit"}, quickly)
	if err != nil || f.Data != 0 || f.Links[0].Wire != 0 || f.Links[0].Seconds != f.ReadSeconds || f.Rough || f.Writes != nil {
		t.Errorf("%+v, %v", f, err)
	}
}

func TestImageInUse(t *testing.T) {
	testenv.Need(t, "qemu-img", "qemu-io", "qemu-nbd")
	image := filepath.Join(t.TempDir(), "disk.qcow2")
	if out, err := exec.Command("qemu-img", "convert", "-O", "qcow2", imageWith(t, 1<<20), image).CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}

	// The prompt appears when qemu-io has locked the image.
	user := exec.CommandContext(t.Context(), "qemu-io", image)
	input, _ := user.StdinPipe()
	prompt, _ := user.StdoutPipe()
	if err := user.Start(); err != nil {
		t.Fatal(err)
	}
	defer user.Wait()
	defer input.Close()
	if _, err := prompt.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}

	f, err := Disks(t.Context(), []string{image}, []string{"1mbit"}, quickly)
	if err != nil {
		t.Fatal(err)
	}
	expectNear(t, "on the link", f.Links[0].Wire, 1<<20)
}

func TestDeviceInUse(t *testing.T) {
	testenv.NeedRoot(t, "a loop device")
	testenv.Need(t, "losetup")
	out, err := exec.Command("losetup", "--find", "--show", imageWith(t, 1<<20)).Output()
	if err != nil {
		t.Skip("no loop device:", err)
	}

	path := strings.TrimSpace(string(out))
	device, err := os.OpenFile(path, os.O_WRONLY|unix.O_EXCL|unix.O_SYNC, 0) // as a mount does
	_ = exec.Command("losetup", "--detach", path).Run()                      // takes effect at the last close
	if err != nil {
		t.Fatal(err)
	}

	writing := make(chan struct{})
	defer func() { <-writing }()
	defer device.Close()
	go func() {
		defer close(writing)
		block := bytes.Repeat([]byte{1}, 4096)
		for _, err := device.WriteAt(block, 0); err == nil; _, err = device.WriteAt(block, 0) {
			time.Sleep(10 * time.Millisecond)
		}
	}()

	// On a busy disk, one synchronous write can take longer than the watch.
	var f Forecast
	testenv.Until(t, "a write is counted", func() bool {
		if f, err = Disks(t.Context(), []string{path}, []string{"1kbit", "1gbit"}, quickly); err != nil {
			t.Fatal(err)
		}
		return f.Writes == nil || f.Writes.Bytes > 0
	})

	if f.Writes == nil || f.Writes.Bytes%4096 != 0 || f.Links[0].Bound.KeepsUp || !f.Links[1].Bound.KeepsUp {
		t.Errorf("writes %+v, links %+v and %+v", f.Writes, f.Links[0].Bound, f.Links[1].Bound)
	}
}

// A burst can break the objective although the link has time to spare on average.
func TestWriteBound(t *testing.T) {
	const link Link = 8e6 / payloadShare
	epochs := make([]trace.Epoch, 10)
	epochs[0].Host = 5e6

	for objective, keepsUp := range map[time.Duration]bool{0: true, 7 * time.Second: true, 5 * time.Second: false} {
		f := Forecast{Links: []LinkPlan{{Wire: 100e6, Seconds: 100}}}
		f.addWrites(epochs, []Link{link}, Options{Interval: time.Second, Objective: objective})
		got := f.Links[0].Bound
		if got.KeepsUp != keepsUp || math.Round(got.LagMax) != 6 || math.Round(got.SecondsMax) != 200 {
			t.Errorf("with an objective of %v: %+v", objective, got)
		}
	}
}

func TestTraceWithoutWrites(t *testing.T) {
	var recorded bytes.Buffer
	w := trace.NewWriter(&recorded, 1<<20)
	w.SetFirstCopy(trace.FirstCopy{Data: 2e6, Wire: 1e6})
	path := filepath.Join(t.TempDir(), "idle.trace")
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, recorded.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}

	answers, err := File(path, []string{"1mbit"}, Options{Interval: time.Second})
	if err != nil || answers[0].FirstCopy.Seconds != 8 {
		t.Errorf("%+v, %v", answers, err)
	}
}
