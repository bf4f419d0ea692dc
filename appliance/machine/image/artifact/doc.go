// Command artifact makes what goes along with the appliance's image: a list of all software in it as SPDX 2.3 JSON, and an
// OCI image of the static binary. The same input gives the same bytes.
//
//	artifact sbom -binary FILE -packages FILE -version V -out FILE
//	artifact oci  -binary FILE -version V -out FILE.tar
//
// SOURCE_DATE_EPOCH is the time that they name (reproducible-builds.org/specs/source-date-epoch).
package main
