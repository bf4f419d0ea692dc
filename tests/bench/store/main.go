package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/leaf"
)

var (
	history   = flag.String("history", "", "measure only the history of this MACHINE")
	editsMiB  = flag.Int("edits-mib", 0, "measure only the history of 32,760 small edits in a volume of this size")
	withPeers = flag.Bool("peers", true, "store a history with restic and borg too")
)

func main() {
	copyMiB := flag.Int("copy-mib", 16, "size of each of the four copies")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, *copyMiB, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "store:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, copyMiB int, args []string) (err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	if *history != "" {
		return measureHistory(ctx, dir, strings.Split(*history, ","), *withPeers)
	}

	if *editsMiB > 0 {
		paths, err := writeEditedImages(dir, *editsMiB)
		if err != nil {
			return err
		}
		return measureHistory(ctx, dir, paths, *withPeers)
	}

	one, copies := make([]byte, copyMiB<<20+leaf.BlockSize), filepath.Join(dir, "copies.img")
	rand.Read(one[leaf.BlockSize:]) // the gap gives each copy another position in its slots
	if err := os.WriteFile(copies, slices.Repeat(one, 4), 0o600); err != nil {
		return err
	}

	fmt.Println("| MiB | Content | Packs at first | Packs when idle | Index | restic | borg | Packs and index ÷ the better |")
	fmt.Println("|---|---:|---:|---:|---:|---:|---:|---:|")
	err = measure(ctx, dir, fmt.Sprintf("4 copies of %d MiB", copyMiB), [][]string{{copies}})
	if err != nil || len(args) == 0 {
		return err
	}

	var machines [][]string
	for _, arg := range args {
		machines = append(machines, strings.Split(arg, ","))
	}

	err = measure(ctx, dir, "1 machine", [][]string{machines[0][:1]})
	if images := len(slices.Concat(machines...)); err == nil && images > 1 {
		err = measure(ctx, dir, fmt.Sprintf("%d machines, %d images", len(machines), images), machines)
	}
	return err
}

// measure prints one row of the table.
func measure(ctx context.Context, dir, name string, machines [][]string) error {
	dir = filepath.Join(dir, name)
	w, err := measureWeir(ctx, dir, machines)
	if err != nil {
		return err
	}

	images := slices.Concat(machines...)
	peers, err := backUp(ctx, dir, images, 0, len(images))
	if err != nil {
		return err
	}

	fmt.Printf("| %s |", name)
	for _, bytes := range []int64{w.content, w.first, w.idle, w.index, peers.restic, peers.borg} {
		fmt.Printf(" %.2f |", float64(bytes)/(1<<20))
	}

	fmt.Printf(" %.2f |\n", float64(w.idle+w.index)/float64(min(peers.restic, peers.borg)))
	return nil
}

type peerSizes struct{ restic, borg int64 }

// backUp adds images[from:to] to the peers' repositories, and returns their sizes in bytes.
func backUp(ctx context.Context, dir string, images []string, from, to int) (peerSizes, error) {
	var commands [][]string
	if from == 0 {
		commands = [][]string{{"restic", "init", "--repository-version=2"}, {"borg", "init", "--encryption=none"}}
	}

	for i, image := range images[from:to] {
		commands = append(commands, []string{"restic", "--no-cache", "backup", image},
			[]string{"borg", "create", "--compression=zstd", fmt.Sprint("::", from+i), image})
	}

	for _, argv := range commands {
		cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
		cmd.Env = append(os.Environ(), "RESTIC_REPOSITORY="+dir+"/restic", "RESTIC_PASSWORD=bench", "BORG_REPO="+dir+"/borg", "BORG_BASE_DIR="+dir)
		if out, err := cmd.CombinedOutput(); err != nil {
			return peerSizes{}, fmt.Errorf("%s: %w\n%s", cmd, err, out)
		}
	}

	restic, resticErr := treeBytes(dir + "/restic")
	borg, borgErr := treeBytes(dir + "/borg")
	return peerSizes{restic, borg}, errors.Join(resticErr, borgErr)
}

func treeBytes(dir string) (bytes int64, err error) {
	err = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			bytes += info.Size()
		}
		return err
	})
	return bytes, err
}
