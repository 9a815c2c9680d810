require "fileinto";

# Without DNS lists, spam seldom reaches the threshold. In the inbox it would wake clients, and cost this site more.
if anyof (header :is "X-Spam" "Yes", header :contains "X-Spamd-Result" "BAYES_SPAM") {
  fileinto "Junk";
}
