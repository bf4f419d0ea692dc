package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"syscall"

	"github.com/weirstor/weir/tests/stamp/numbered"
)

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func main() {
	if len(os.Args) < 5 {
		log.Fatal("usage: numbers SLOTS STRIDE PROGRESS FILE...")
	}

	w := numbered.Writer{Buffer: must(syscall.Mmap(-1, 0, numbered.BlockBytes, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_PRIVATE|syscall.MAP_ANON))}
	must(fmt.Sscan(os.Args[1]+" "+os.Args[2], &w.Layout.Slots, &w.Layout.Stride))
	var readers []io.ReaderAt
	for _, path := range os.Args[4:] {
		readers = append(readers, must(os.Open(path)))
		w.Disks = append(w.Disks, must(os.OpenFile(path, os.O_WRONLY|syscall.O_DIRECT, 0)))
	}

	w.Resume(must(numbered.Check(w.Layout, readers...)))
	progress := must(os.Create(os.Args[3]))
	for {
		must(progress.WriteAt(fmt.Appendf(nil, "%20d\n", w.Done()), 0))
		must(0, w.Write())
	}
}
