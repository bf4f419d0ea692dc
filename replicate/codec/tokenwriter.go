package codec

// This file writes the tokens of a chunk; see sections 2.4 to 2.6 of docs/dev/formats/pack.md.
// Every token has a class field. In the first token of a chunk, that field has the class of the
// chunk. In the other tokens, it has frameWriter.laterClass.

// tokens writes the tokens for content. The arguments are as for dataChunk, and class is the class
// field of the first token.
func (w *frameWriter) tokens(class uint8, content []byte, base int, matches []match) {
	at := 0
	for i := range matches {
		m := &matches[i]
		w.literal(class, content[at:m.at-base], m)
		class = w.laterClass
		at = m.at - base + m.n
	}
	if at < len(content) {
		w.literal(class, content[at:], nil)
	}
}

// literal writes the bytes lit and then the copy m, if any. class is the class field of the first
// token.
//
// Compressible and incompressible literals go to different columns, so lit needs one token for each
// part that probe finds. The token of the last part also carries the copy.
func (w *frameWriter) literal(class uint8, lit []byte, m *match) {
	for len(lit) > 0 {
		n, raw := probe(lit)
		if n == len(lit) && m != nil {
			w.copy(class, lit, raw, m)
			return
		}
		w.token(opNone, class, lit[:n], raw, 0)
		class = w.laterClass
		lit = lit[n:]
	}

	if m != nil {
		w.copy(class, nil, false, m)
	}
}

// copy writes a token with the literal lit and the copy m. raw means that lit is incompressible.
func (w *frameWriter) copy(class uint8, lit []byte, raw bool, m *match) {
	op := m.op
	if op == opNear {
		op = w.origin(m.from)
	}
	w.token(op, class, lit, raw, int64(m.n))
	if op == opInner {
		w.inner(m.inner)
	}
}

// origin writes the source of a displaced copy in its shortest form, and returns the op for that
// form.
func (w *frameWriter) origin(from origin) (op uint8) {
	for i := range w.recent {
		if w.recent[i] == from { // the op alone names a recent origin
			w.recent.use(i)
			return opLast + uint8(i)
		}
	}

	change := from.disp - w.lastDisp()
	switch {
	case from.volume == resultsVolume: // the results lie before the copy, so the distance needs no sign
		op = opResults
		w.cols.uvarint(colSources, uint64(-from.disp))
	case from.volume != w.volume: // the last displacement says nothing about another volume
		op = opOther
		w.cols.uvarint(colSources, uint64(from.volume))
		w.cols.uvarint(colSources, zigzag(from.disp))
	case change%blockSize == 0: // file systems move whole blocks, and a count of blocks is shorter than one of bytes
		op = opPage
		w.cols.uvarint(colSources, zigzag(change/blockSize))
	default:
		op = opNear
		w.cols.uvarint(colSources, zigzag(change))
	}

	w.recent.push(from)
	return op
}

// lastDisp returns the displacement that a new displacement in the same volume is encoded relative
// to.
func (w *frameWriter) lastDisp() int64 {
	if w.recent[0].volume == w.volume {
		return w.recent[0].disp
	}
	return 0
}

// inner writes the fields and the inner tokens that follow a token with opInner.
func (w *frameWriter) inner(z *inner) {
	w.cols.uvarint(colSources, uint64(z.kind))

	// The searches reuse the buffers of inner content, so no column may alias that content.
	wasStable := w.stable
	w.stable = false
	w.laterClass = classInner

	switch z.kind {
	case innerSlice: // it has a recipe, and keeps only the literals of its content
		w.slice(z)
	case innerExtInodes: // the decoder derives the checksums from old inodes, whose place it needs
		w.cols.uvarint(colSources, uint64(len(z.content)))
		w.cols.uvarint(colSources, zigzag(z.from.disp-w.lastDisp()))
		w.recent.push(z.from)
		w.tokens(classInner, z.content, 0, z.matches)
	case innerApproximate: // its copies are not exact, so corrections follow them
		w.cols.uvarint(colSources, uint64(len(z.content)))
		w.tokens(classInner, z.content, 0, z.matches)
		w.corrections(z)
	default: // the kind alone says how the content is transformed
		w.cols.uvarint(colSources, uint64(len(z.content)))
		w.tokens(classInner, z.content, 0, z.matches)
	}

	w.stable = wasStable
	w.laterClass = classSame
}

// token writes one token, whose copy has n bytes.
func (w *frameWriter) token(op, class uint8, lit []byte, raw bool, n int64) {
	control := op | class<<classShift
	column := colData
	if raw {
		control |= flagRaw
		column = colRaw
	}

	c := &w.cols
	c[colControl] = append(c[colControl], control)
	c.uvarint(colLiterals, uint64(len(lit)))
	w.put(column, lit)

	if op != opNone {
		c.uvarint(colCopies, uint64(n))
	}

	w.seg.tokens++
}

// put appends literal bytes to column i.
//
// New data often makes a column one contiguous range of the content. To save a copy of all those
// bytes, such a column aliases the content, which must be stable. Nothing may be appended to an
// aliasing column, because that would overwrite the content.
func (w *frameWriter) put(i int, lit []byte) {
	if len(lit) == 0 {
		return
	}

	column := w.cols[i]
	alias := &w.aliases[i]
	switch {
	case !alias.active && w.stable && len(column) == 0: // the first literal starts an alias
		*alias = columnAlias{active: true, buffer: column}
		w.cols[i] = lit
	case !alias.active:
		w.cols[i] = append(column, lit...)
	case w.stable && adjoins(column, lit): // the alias grows
		w.cols[i] = column[:len(column)+len(lit)]
	default: // the column is no longer one range of stable content, so it returns to its own buffer
		w.cols[i] = append(append(alias.buffer, column...), lit...)
		*alias = columnAlias{}
	}
}

// columnAlias is the state of a column that may alias the content of chunks; see frameWriter.put.
type columnAlias struct {
	active bool
	buffer []byte // the column's own buffer, which is empty and set aside while the alias is active
}

// adjoins reports whether next, which is not empty, directly follows b in the same array.
func adjoins(b, next []byte) bool {
	return cap(b) >= len(b)+len(next) && &b[:len(b)+1][len(b)] == &next[0]
}
