function __meshwork_complete
  set -l words (commandline -opc)[2..-1] "$(commandline -ct)"
  set -l lines (meshwork complete -- $words 2>/dev/null)
  switch "$lines[1]"
    case ':command *'
      set -l at (math (string replace ':command ' '' -- $lines[1]) + 1)
      complete -C (string join ' ' -- (string escape -- $words[$at..-2]) $words[-1])
    case :files
      __fish_complete_path $words[-1]
    case :folders
      __fish_complete_directories $words[-1]
    case '*'
      printf '%s\n' $lines
  end
end
complete -c meshwork -f -a '(__meshwork_complete)'
complete -c mw -f -a '(__meshwork_complete)'
