// Package textfile reads the small files that administrators write: passwords, tokens, keys,
// credential files and PEM files. It accepts them as editors, shells and other tools save them. All
// such input goes through this package, and its errors never quote the content.
package textfile
