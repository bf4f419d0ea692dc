// Package lab trains and evaluates the decision engine for packaging, and estimates the cost of
// replicating a workload.
//
// Its workloads are generated from seeds, so the built-in model and its published figures are
// reproducible. Train learns a model. Evaluate compares a model with an oracle that tries every
// option, with each fixed rule, and with each encoder alone. Images and Replay estimate the cost of
// a real workload. DumpKinds lists the file formats that can be printed for debugging. Package estimate
// simulates a recorded workload on other links, and package demo replays one through a whole
// system.
package lab
