@rem The npm scripts begin with exec, so that signals reach Node.js. cmd.exe lacks that command, and runs this file.
@%*
