// Package early sets the SDK's output file to EARLY_OUTPUT. Its import path sorts before the
// SDK's, so it is initialised first.
package early

import "os"

func init() {
	if path, isSet := os.LookupEnv("EARLY_OUTPUT"); isSet {
		// Without cgo, the SDK prefers this variable.
		os.Unsetenv("ANTITHESIS_OUTPUT_DIR")
		os.Setenv("ANTITHESIS_SDK_LOCAL_OUTPUT", path)
	}
}
