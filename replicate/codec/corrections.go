package codec

import "github.com/weirstor/weir/replicate/codec/approx"

// corrector holds the model for the corrections of one frame. The zero value is the state at the
// start of a frame.
type corrector struct{ model *approx.Model }

// get returns the model. Few frames need one, so it is allocated on the first call.
func (c *corrector) get() *approx.Model {
	if c.model == nil {
		c.model = new(approx.Model)
	}
	return c.model
}

// corrections writes the corrections of z, which follow its inner tokens.
func (w *frameWriter) corrections(z *inner) {
	var copies []approx.Copy
	for _, m := range z.matches {
		if fromOld(m) {
			copies = append(copies, approx.Copy{At: m.at, N: m.n, Source: z.address + int64(m.at) + m.from.disp})
		}
	}
	stream := w.corrector.get().Append(nil, z.content, z.wanted, z.address, copies)
	w.cols.uvarint(colSources, uint64(len(stream)))
	w.put(colRaw, stream)
}

// approximate decodes size bytes from inner tokens into out, and corrects them. It is the part of
// deflated that handles innerApproximate.
func (d *decoder) approximate(out []byte, size uint64, off, stream int64) (used uint64, err error) {
	if size != uint64(len(out)) {
		return 0, corrupt("%d bytes of approximate copies for %d", size, len(out))
	}

	var copies []approx.Copy
	if used, err = d.innerTokensWith(len(out), off, stream, func(c approx.Copy) { copies = append(copies, c) }); err != nil {
		return 0, err
	}

	n, err := d.frame.uvarint(colSources)
	if err != nil {
		return 0, err
	}

	var corrections []byte
	if corrections, d.frame.cols[colRaw], err = take(d.frame.cols[colRaw], n); err != nil {
		return 0, err
	}

	copy(out, d.inner.content)

	switch err := d.inner.corrector.get().Correct(out, corrections, off, copies); {
	case err == nil:
		return used, nil
	case len(d.sources) > 0: // the model reads the old content, so other content makes it lose its place in the stream
		return 0, d.sourceMismatch()
	default:
		return 0, corrupt("%v", err)
	}
}
