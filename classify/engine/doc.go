// Package engine predicts the class and the size of writes, and decides how much effort packaging
// spends on making data smaller.
//
// Class and Size are asked for each write, and TrainWrites trains them.
//
// Packaging asks two questions. Search selects where to look for copies of a changed run, ranging
// from the same address only to the inside of deflate streams. Squeeze selects the compressor for a
// column of a frame. Each question has one small decision tree per Sensitivity, which works on a
// few features of the data. Together the trees form a Model. The default Model is embedded in the
// binary, and another can be loaded from a file.
//
// Train trains a Model from samples. A sample holds the features of one decision and the cost of
// each possible answer in bytes and CPU time, but no volume content. An answer affects only those
// costs, never the restored data.
package engine
