// Package guide tests the pages in docs/guide. It runs a page's commands in order, as written, and
// compares their output with the output shown on the page.
//
// A command is an indented line with a prompt, which can name a machine: "gw$ weir status" or "$
// weir status". A backslash continues it on the next line. The following lines, up to the next
// prompt or the end of the block, are its complete stdout and stderr. Blocks without a prompt are
// not run.
//
// The output must match the page, with these exceptions:
//   - "…" stands for any text within a line, and alone on a line for any number of lines;
//   - a number stands for any number, a size ("1.5 MiB") for any size, a duration ("1m5s", "70 s") for any duration;
//   - "UTC" stands for any time zone;
//   - the amount of white space and empty lines are ignored.
//
// A test that depends on a number must therefore check the returned output itself. With -v, each
// command is logged with its full output, which can be copied into a page.
//
// # Printed advice
//
// [Advice] reads everything that the computers of a test print. Each line that begins with "weir "
// is a step, except in a shell function. It is for the computer that the preceding line names with
// "run on NAME", and otherwise for the one that has printed it. The test fails:
//   - if it does not run a step afterwards, unchanged and on that computer, unless it lists the
//     step with [Advice.Alternative], [Advice.Omit] or [Advice.Transient];
//   - if a step has --data, names an unknown computer, or has a placeholder that [Advice.Template]
//     does not permit;
//   - if a sentence contains a command;
//   - if it lists an alternative or an omission that nothing prints.
package guide
