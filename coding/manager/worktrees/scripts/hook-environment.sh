# Read with `.` before a hook runs. hooks.ts puts a line before this one that sets $cotal_parameter.

# For `git commit --all` or with paths, Git names a temporary index, as it does in an ordinary checkout.
if [ "$GIT_INDEX_FILE" = "$GIT_DIR/index" ]; then
  unset GIT_INDEX_FILE
fi
unset GIT_DIR GIT_WORK_TREE GIT_COMMON_DIR

# Remove the setting that selected the wrappers, so that a hook which looks for other hooks finds the real ones.
case $GIT_CONFIG_PARAMETERS in
  *"$cotal_parameter"*)
    cotal_before=${GIT_CONFIG_PARAMETERS%%"$cotal_parameter"*}
    cotal_after=${GIT_CONFIG_PARAMETERS#*"$cotal_parameter"}
    GIT_CONFIG_PARAMETERS=$cotal_before${cotal_after# }
    [ -n "$GIT_CONFIG_PARAMETERS" ] || unset GIT_CONFIG_PARAMETERS
    ;;
esac
