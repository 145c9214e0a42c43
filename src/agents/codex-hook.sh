#!/bin/sh
# shellcheck disable=SC2086,SC2141
# Codex runs this before each command of its shell, and waits for it. Node.js takes as long as a hundred light commands,
# so it is started only if the command names a program that may be heavy. The build writes the lists.
programs=' @programs@ '
# These are heavy only with one of the goals, wherever it stands.
tools=' @tools@ '
goals=' @goals@ '

ask_node() {
  # Where `node` is missing or too old, `meshwork` knows another one.
  node "${0%/*}/codex-hook.cjs" 2>/dev/null <<END && exit
$call
END
  exec meshwork hook codex <<END
$call
END
}

IFS= read -r call
case $call in
  *'"tool_input":{"command":"'*) ;;
  *) ask_node ;;
esac

# Reads the JSON string up to its end. Quotes of the shell become ', its backslashes go, a new line becomes a semicolon.
set -f
text='' next=plain
IFS=\\
for part in ${call#*'"tool_input":{"command":"'}; do
  case $next:$part in
    plain:) next=quoted ;;
    plain:* | literal:*) text=$text$part next=escaped ;;
    quoted:) next=literal ;;
    *:) next=plain ;;
    quoted:*) text=$text${part#?} next=escaped ;;
    escaped:\"*) text=$text\'${part#?} ;;
    escaped:u*) text="$text;${part#?????}" ;;
    *) text="$text;${part#?}" ;;
  esac
done
text=${text%%\"*}

# An operator within quotes parts no commands. Where there may be one, the words of all commands count.
unsure='' inside=''
case $call in *\'*\\\"* | *\\\"*\'*) unsure=1 ;; esac
IFS=\'
for part in $text; do
  case $inside$part in 1*[';&|(){}`']*) unsure=1 ;; esac
  if [ "$inside" ]; then inside=''; else inside=1; fi
done
set -- $text
IFS=''
text="$*"

tool='' goal=''
IFS=';&|(){}`'
for command in $text; do
  IFS=' '
  set -- $command
  # These start no other program.
  case $unsure$1 in
    cat | cd | echo | git | grep | head | ls | printf | pwd | rg | sed | tail | wc) continue ;;
  esac
  IFS=' $<>=,:/#*?[]~%^@!'
  for word in $command; do
    # Bash 3.2, the sh of macOS, takes the characters of IFS in a pattern for plain ones.
    IFS=' '
    case $word in
      @crossTools@ | *.[Ee][Xx][Ee] | *.[Cc][Mm][Dd] | *.[Bb][Aa][Tt]) ask_node ;;
      @versioned@) word=${word%%[0-9-]*} ;;
    esac
    case $programs in *" $word "*) ask_node ;; esac
    case $tools in *" $word "*) tool=1 ;; esac
    case $goals in *" $word "*) goal=1 ;; esac
  done
done
if [ "$tool$goal" = 11 ]; then ask_node; fi
