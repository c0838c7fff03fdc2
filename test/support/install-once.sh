# Sourced by the scripts that install test tools into the current directory.

# once NAME PINS COMMAND…: deletes NAME and runs the command, unless it has succeeded with the same pins. Parts that have
# not changed are kept, because another run may be using them.
once() {
  [[ ! -e .$1.pins || $(<".$1.pins") != "$2" ]] || return 0
  rm -rf ".$1.pins" "$1"
  "${@:3}"
  echo "$2" >".$1.pins"
}

# install_jars DIR POM
install_jars() { once "$1" "$(<"$2")" mvn -q -f "$2" dependency:copy-dependencies -DoutputDirectory="$PWD/$1"; }

# install_python REQUIREMENTS: installs into venv/.
install_python() { once venv "$(python3 --version; cat "$1")" create_venv "$1"; }
create_venv() {
  python3 -m venv venv
  venv/bin/pip -q install -r "$1"
}
