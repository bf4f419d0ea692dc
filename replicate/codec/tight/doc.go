// Package tight compresses inputs of a few KiB as far as possible. It is used for the columns of a
// small frame, on which general-purpose compressors save nothing.
//
// A context-mixing model predicts each bit from the preceding bytes, and an arithmetic coder
// encodes the bit with that probability. The model is pretrained on the columns of typical small
// frames; that training data (learned.bin) is part of the format. Input is written as runs of
// bytes, each with a kind that selects the model's context. A Reader must read runs of the same
// kinds and lengths, in the same order, as the Writer wrote.
//
// Each byte takes a fraction of a microsecond, so the package suits only small inputs. Writer and
// Reader both reject more than BytesMax.
package tight
