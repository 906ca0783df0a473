#!/bin/sh
# The first process of a container. It runs the server, passes signals on to it, reaps orphans, and exits with its code.
#
# KV_INIT_COMMAND has the server's words, quoted for the shell. They may include a password, which the process list would
# show for good if they were this process's arguments, as with tini.

eval "set -- $KV_INIT_COMMAND"
unset KV_INIT_COMMAND

# A shell gives a background job no standard input, and makes it ignore SIGINT. In a session of its own, the server gets a
# terminal's Ctrl-C only once, from here: a second one would cut its stop short.
exec 3<&0
setsid env --default-signal "$@" <&3 3<&- &
server=$!

for signal in HUP INT QUIT TERM; do
  # shellcheck disable=SC2064
  trap "is_interrupted=yes; kill -$signal $server 2>/dev/null" $signal
done

# While the shell waits, it reaps every child. A signal ends the wait with a code above 128.
while :; do
  is_interrupted=
  wait $server
  code=$?
  [ -n "$is_interrupted" ] && [ $code -gt 128 ] || exit $code
done
