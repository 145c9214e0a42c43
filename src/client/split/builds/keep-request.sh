#!/bin/sh
# distcc starts this in the place of ssh. It keeps the request in a file, so that the node need not
# be chosen yet. Its answer is a failure, after which distcc ends without writing an object.
printf %s @answer@
cat >"$DISTCC_DIR/request"
