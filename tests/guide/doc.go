// Package guide lets a test follow a page of docs/guide: it runs the page's commands as they stand, in their order, and
// holds what they print to what the page shows.
//
// A command is an indented line with a prompt, which names its machine: "gw$ weir status", or "$ weir status". A
// backslash continues it. The lines below it, up to the next prompt or the end of the block, are all that it prints, on
// both outputs. Blocks without a prompt are not run.
//
// What is printed has to be what is shown, except that:
//   - "…" stands for any text within a line, and alone on a line for any number of lines;
//   - a number stands for any number, a size ("1.5 MiB") for any size, a duration ("1m5s", "70 s") for any duration;
//   - the width of blanks does not count, nor do empty lines.
//
// So a test that cares for a figure looks at the output, which it is given. With -v each command is logged with all
// that it printed, which is where to take lines for a page from.
package guide
