package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strconv"
	"time"
)

type inputs struct {
	binary, notices, packages, version, out string
	time                                    time.Time
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "artifact:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 0 {
		return errors.New("want sbom or oci")
	}

	var in inputs
	f := flag.NewFlagSet(args[0], flag.ContinueOnError)
	f.StringVar(&in.binary, "binary", "", "the static binary")
	f.StringVar(&in.notices, "notices", "", "the licence notices of the binary")
	f.StringVar(&in.packages, "packages", "", "Debian packages: name, version, architecture and source, separated by tabs")
	f.StringVar(&in.version, "version", "", "version of the artifact")
	f.StringVar(&in.out, "out", "", "file to write")

	if err := f.Parse(args[1:]); err != nil {
		return err
	}
	if in.binary == "" || in.out == "" || in.version == "" {
		return errors.New("want -binary, -version and -out")
	}

	epoch, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
	if err != nil {
		return fmt.Errorf("SOURCE_DATE_EPOCH: %w", err)
	}

	in.time = time.Unix(epoch, 0).UTC()
	switch args[0] {
	case "sbom":
		return in.sbom()
	case "oci":
		return in.oci()
	}

	return fmt.Errorf("%q is neither sbom nor oci", args[0])
}
