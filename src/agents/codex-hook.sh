#!/bin/sh
# shellcheck disable=SC2086,SC2141,SC2195
# Codex runs this before each command of its shell, and waits for it. Starting Node.js takes as long as a hundred light
# commands, so it is started only if the command names a program or a file that may be heavy, or if the project has settings.
# The build fills in the lists.
programs=' @programs@ '
# These tools are heavy only if one of the goals appears anywhere in the command.
tools=' @tools@ '
goals=' @goals@ '

ask_node() {
  exec /bin/sh "${0%/*}/codex-hook.cjs" <<END
$call
END
}

IFS= read -r call
case $call in
  *'"tool_input":{"command":"'*) ;;
  *) ask_node ;;
esac

# A project's settings may give a lock to any command, and only Node.js can parse them.
folder=${call#*'"cwd":"'}
folder=${folder%%\"*}
while :; do
  case $folder in "$HOME") break ;; *\\*) ask_node ;; /?*) ;; *) break ;; esac
  if [ -s "$folder/.meshwork.toml" ]; then ask_node; fi
  if [ -e "$folder/.git" ]; then break; fi
  folder=${folder%/*}
done

# Decodes the command's JSON string. Shell quotes become ', backslashes are dropped, and a newline becomes a semicolon.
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
    escaped:t*) text="$text ${part#?}" ;;
    escaped:u*) text="$text;${part#?????}" ;;
    *) text="$text;${part#?}" ;;
  esac
done
text=${text%%\"*}

# An operator within quotes does not separate commands. A brace or the end of a substitution may also stand within one
# command. If the line may have any of these, no command is skipped below.
unsure='' inside=''
case $text in *['){}`']*) unsure=1 ;; esac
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
  # These programs are skipped, since they start no other program.
  case $unsure$1 in
    cat | cd | echo | git | grep | head | ls | mkdir | nl | printf | pwd | rg | sed | tail | wc) continue ;;
  esac
  IFS=' $<>=,:/#*?[]~%^@!'
  for word in $command; do
    # Bash 3.2, the sh of macOS, treats characters of IFS in a pattern as literal characters.
    IFS=' '
    case -$word- in @verbs@) ask_node ;; esac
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
